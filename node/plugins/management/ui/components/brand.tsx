/** The logo and the name of the product. */

export function Brand() {
  return (
    <span class="brand">
      <svg viewBox="0 0 20 20" aria-hidden="true">
        <path d="M2 10h15M5 10c5 0 4-6 9-6h3M5 10c5 0 4 6 9 6h3" />
      </svg>
      Warren
    </span>
  );
}
