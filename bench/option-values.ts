/** Parses option values, for the command lines of all benchmarks. */

export function split(text: string): string[] {
  return text.split(',').filter((part) => part !== '')
}

/** Throws unless the text is an integer within the bounds. */
export function integer(option: string, text: string, least = 1, most?: number): number {
  const value = Number(text)
  if (Number.isInteger(value) && value >= least && value <= (most ?? value)) return value
  throw new Error(`--${option} must be an integer from ${least} ${most === undefined ? 'on' : `to ${most}`}`)
}

/** Throws unless the text is a number from 0 on. */
export function decimal(option: string, text: string): number {
  if (/^\d+(\.\d+)?$/.test(text)) return Number(text)
  throw new Error(`--${option} must be a number such as 0.5`)
}
