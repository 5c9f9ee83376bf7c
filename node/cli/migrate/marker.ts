/** The marker of an unfinished migration: a key at the destination that says how far the copy has come. */
import { createHash } from 'node:crypto'
import { Refusal, retrying } from './connection.ts'
import { MARKER_PREFIX, type Migration } from './server.ts'

export interface Marker {
  /** The source's address, `dataId` and `cursorScope`. */
  readonly address: string
  readonly dataId: string
  readonly cursorScope: string
  /** The source's database and cursor at which the copy continues. Null when all keys are copied. */
  readonly next: { readonly database: number; readonly cursor: string } | null
  /** When the migration began, by the wall clock. */
  readonly startedMs: number
  /** The source's counts of calls when the migration began. */
  readonly calls: Readonly<Record<string, number>>
}

export function newMarker({ source }: Migration): Marker {
  const { endpoint, dataId, cursorScope, calls } = source
  return {
    address: endpoint.address,
    dataId,
    cursorScope,
    next: { database: 0, cursor: '0' },
    startedMs: Date.now(),
    calls,
  }
}

/** Each selection has its own marker, so that migrations of different keys do not disturb each other. */
function nameOf({ source, match }: Migration): string {
  const selection = JSON.stringify([source.endpoint.database, match])
  return MARKER_PREFIX + createHash('sha256').update(selection).digest('hex').slice(0, 8)
}

/**
 * Returns undefined unless an earlier run with the same source and selection is unfinished, and can go on at its cursor.
 * Starting over would overwrite every key, although the destination may be in use by now.
 */
export async function readMarker(migration: Migration): Promise<Marker | undefined> {
  const text = await retrying(() => migration.destination.main.call('GET', nameOf(migration)))
  const [marker, fresh] = [parse(String(text)), newMarker(migration)]
  if (marker === undefined || (marker.address !== fresh.address && marker.dataId !== fresh.dataId)) return undefined
  return marker.cursorScope === fresh.cursorScope ? marker : undefined
}

/** Returns the name of the marker if the source is itself the destination of an unfinished copy of the destination. */
export async function oppositeMarker(migration: Migration): Promise<string | undefined> {
  const opposite = { ...migration, source: migration.destination, destination: migration.source }
  // The source's user need not have the permission for markers.
  const marker = await readMarker(opposite).catch((error) =>
    error instanceof Refusal ? undefined : Promise.reject(error),
  )
  return marker && nameOf(opposite)
}

function parse(text: string): Marker | undefined {
  try {
    return JSON.parse(text) ?? undefined
  } catch {
    return undefined
  }
}

export async function writeMarker(migration: Migration, marker: Marker): Promise<void> {
  await retrying(() => migration.destination.main.call('SET', nameOf(migration), JSON.stringify(marker)))
}

export async function deleteMarker(migration: Migration): Promise<void> {
  await retrying(() => migration.destination.main.call('DEL', nameOf(migration)))
}
