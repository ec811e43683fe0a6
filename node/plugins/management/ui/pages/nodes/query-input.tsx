/** A search field whose text is a parameter of the address. */
import { queryValue, setQuery } from '../../address.ts';

export function QueryInput({ label, parameter }: { readonly label: string; readonly parameter: string }) {
  return (
    <input
      type="search"
      aria-label={label}
      placeholder={label}
      spellcheck={false}
      value={queryValue(parameter)}
      onInput={(event) => setQuery({ [parameter]: event.currentTarget.value })}
    />
  );
}
