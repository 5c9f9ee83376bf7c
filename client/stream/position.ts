/** The position of a reader, as the opaque string that programs save: `<cluster and stream>@<offset>.<offset>…`. */
import { MeshError } from '../../wire/errors.ts'

export interface Position {
  /** An id of the stream that is unique across clusters. */
  readonly source: string
  /** The next offset of each partition. */
  readonly offsets: readonly number[]
}

export function formatPosition({ source, offsets }: Position): string {
  return `${source}@${offsets.join('.')}`
}

/** Throws MeshError Validation. */
export function parsePosition(text: unknown): Position {
  const [, source, offsets] = (typeof text === 'string' && /^(.+)@(\d{1,15}(?:\.\d{1,15})*)$/.exec(text)) || []
  if (source === undefined) throw new MeshError('Validation', 'after must be the position of a message or a reader')
  return { source, offsets: offsets!.split('.').map(Number) }
}
