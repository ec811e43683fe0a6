/**
 * Settings that a part of the node reads as one object. In `NodeConfig`, their names have the name of the group as a
 * prefix, so several protocols can declare the same set of settings.
 */
import type { Setting } from './setting.ts';

type Declarations<Values> = { readonly [Field in keyof Values]: Setting<Values[Field]> };
type Prefixed<Name extends string, Fields> = {
  readonly [Field in keyof Fields & string as `${Name}.${Field}`]: Fields[Field];
};

export interface SettingGroup<Name extends string, Values> {
  readonly settings: Prefixed<Name, Declarations<Values>>;
  /** Returns the values of the group. */
  readonly read: (config: Prefixed<Name, Values>) => Readonly<Values>;
}

export function settingGroup<Name extends string, Values>(
  name: Name,
  declarations: Declarations<Values>,
): SettingGroup<Name, Values> {
  const fields = Object.entries(declarations);
  // The casts restore the types of the keys, which Object.fromEntries loses.
  const settings = Object.fromEntries(fields.map(([field, setting]) => [`${name}.${field}`, setting]));
  return {
    settings: settings as Prefixed<Name, Declarations<Values>>,
    read: (config) =>
      Object.fromEntries(fields.map(([field]) => [field, Reflect.get(config, `${name}.${field}`)])) as Values,
  };
}
