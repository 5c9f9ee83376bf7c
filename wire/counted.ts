/** Writes a count with its noun, such as `1 message` or `2 messages`. Both forms may include a verb. */
export function counted(
  count: number,
  one: string,
  many = `${one}s`,
  format: (count: number) => string = String,
): string {
  return `${format(count)} ${count === 1 ? one : many}`
}
