/**
 * Records what a machine does with logs: the hashes of its state, of its checkpoint and of its effects, at some of the
 * entries. Each release was recorded once (record-machine.ts). Every later build must have the same hashes for the same
 * entries. The exception is a checkpoint that the release itself could not read: later builds read it, but write
 * another.
 */
import { createHash } from 'node:crypto'
import { CheckpointReader, type Effect, Machine } from '../../node/machine/index.ts'

export interface MachineRecord {
  /** The entries, in base64. */
  readonly entries: readonly string[]
  /** The machine version that holds from the entry at `index` on. Undefined: the first version holds throughout. */
  readonly raise?: { readonly index: number; readonly version: number }
  /** One line for every LOOK_EVERY entries, and one for the end. */
  readonly told: readonly string[]
  /** A checkpoint as the release wrote it, at an index that has a line in `told`. The chunks are in base64. */
  readonly checkpoint?: { readonly index: number; readonly chunks: readonly string[] }
}

const HASH_EVERY = 8

/**
 * Applies the entries that `machine` lacks, and returns the lines for them. `inspect` sees each checkpoint. If it
 * returns false, the line has dashes for the checkpoint and the state, whose hash is made from the same bytes.
 */
export function replay(
  { entries, raise }: Pick<MachineRecord, 'entries' | 'raise'>,
  inspect: (index: number, chunks: () => readonly Uint8Array[]) => boolean,
  machine = new Machine(),
): string[] {
  const told: string[] = []
  let effects: Effect[] = []
  for (let index = machine.appliedIndex + 1; index <= entries.length; index++) {
    if (index === raise?.index) machine.raise(raise.version)
    effects.push(...machine.apply(index, 1, Buffer.from(entries[index - 1]!, 'base64')))
    if (index % HASH_EVERY > 0 && index < entries.length) continue
    const chunks = () => [...machine.checkpoint().chunks()]
    const [state, checkpoint] = inspect(index, chunks) ? [machine.stateHash(), digest(...chunks())] : ['-', '-']
    told.push(`${index} state ${state} checkpoint ${checkpoint} effects ${digest(JSON.stringify(effects, sorted))}`)
    effects = []
  }
  return told
}

export function machineOf(chunks: readonly Uint8Array[]): Machine {
  const reader = new CheckpointReader()
  for (const chunk of chunks) reader.push(chunk)
  const machine = new Machine()
  machine.restore(reader.finish())
  return machine
}

const RELEASED_NAMES = new Map(Object.entries({ ranges: 'runs', logRange: 'place', logRanges: 'places' }))

/** Hashes effects regardless of the order of their fields, and with the field names of the releases. */
function sorted(key: string, value: unknown): unknown {
  if (key === 'type' && value === 'backfillDue') return 'feedable'
  // The effects of the releases lack these fields.
  if (key === 'neverFailed' || key === 'subscriptionQueue') return undefined
  if (typeof value === 'bigint') return `${value}n`
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return value
  const fields = Object.entries(value).map(([name, field]) => [RELEASED_NAMES.get(name) ?? name, field] as const)
  return Object.fromEntries(fields.sort(([a], [b]) => (a < b ? -1 : 1)))
}

function digest(...parts: (Uint8Array | string)[]): string {
  const hash = createHash('sha256')
  for (const part of parts) hash.update(part)
  return hash.digest('hex').slice(0, 16)
}
