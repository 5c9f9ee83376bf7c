/** The value of a queue setting as canonical text, so that equal values compare equal on every replica. */

export function settingText(value: unknown): string {
  return value === undefined ? 'none' : JSON.stringify(sorted(value))
}

function sorted(value: unknown): unknown {
  if (typeof value !== 'object' || value === null) return value
  const entries = Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1))
  return Object.fromEntries(entries.map(([name, field]) => [name, sorted(field)]))
}
