/** Parses the optional first line of a script, such as `#!lua flags=no-writes`. */
import { error } from '../base/errors.ts'

/**
 * Of these script flags, only `no-writes` has an effect. The others concern Redis's replicas, cluster mode and
 * `maxmemory`.
 */
const FLAGS = ['no-writes', 'allow-oom', 'allow-stale', 'no-cluster', 'allow-cross-slot-keys']
const LINE_BYTES_MAX = 1024

export interface Shebang {
  /**
   * The length of the `#!` line without its line feed. The line feed stays in the script, so that line numbers do not
   * change.
   */
  readonly length: number
  readonly mayWrite: boolean
}

export function parseShebang(source: string): Shebang | undefined {
  if (!source.startsWith('#!')) return undefined
  const length = source.indexOf('\n')
  if (length < 0 || length > LINE_BYTES_MAX) throw error('Invalid script shebang')
  const [engine, ...options] = source.slice(0, length).trim().split(/\s+/)
  if (engine !== '#!lua') throw error(`Unexpected engine in script shebang: ${engine}`)
  const flags = options.flatMap((option) => {
    if (!option.startsWith('flags=')) throw error(`Unknown lua shebang option: ${option}`)
    return option === 'flags=' ? [] : option.slice('flags='.length).split(',')
  })
  const unknown = flags.find((flag) => !FLAGS.includes(flag))
  if (unknown !== undefined) throw error(`Unexpected flag in script shebang: ${unknown}`)
  return { length, mayWrite: !flags.includes('no-writes') }
}
