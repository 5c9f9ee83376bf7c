/** Sizes as people write them: `4096`, `500MB`, `1.5GiB`. */
import { InvalidArgumentError } from 'commander'

const units: readonly (readonly [name: string, bytes: number])[] = [
  ['TiB', 2 ** 40],
  ['TB', 1e12],
  ['GiB', 2 ** 30],
  ['GB', 1e9],
  ['MiB', 2 ** 20],
  ['MB', 1e6],
  ['KiB', 2 ** 10],
  ['kB', 1e3],
  ['B', 1],
]

/** Parses a command-line size such as `500MB` into bytes, at least one. A number without a unit is bytes. */
export function parseSize(text: string): number {
  const [, amount, name] = /^(\d+(?:\.\d+)?) ?([a-z]*)$/i.exec(text) ?? []
  const [, unitBytes = Number.NaN] = units.find(([unit]) => unit.toLowerCase() === (name || 'b').toLowerCase()) ?? []
  const bytes = Number(amount) * unitBytes
  if (bytes >= 1 && bytes <= Number.MAX_SAFE_INTEGER) return Math.round(bytes)
  throw new InvalidArgumentError('It must be a size such as 500MB or 10GiB, or a number of bytes from 1 on.')
}

/** Formats a positive number of bytes exactly, in a form that `parseSize` reads. */
export function formatSize(bytes: number): string {
  const [name, unitBytes] = units.find(([, each]) => bytes % each === 0)!
  return `${bytes / unitBytes}${name}`
}

export function approximateSize(bytes: number): string {
  const [name, unitBytes] = units.find(([unit, each]) => unit.endsWith('iB') && bytes >= each) ?? ['B', 1]
  return `${Math.round((10 * bytes) / unitBytes) / 10}${name}`
}
