/** Reads and changes the records of links at their destination. */
import { MeshError } from '../../wire/errors.ts'
import {
  clusterOf,
  isLinkRecord,
  LINKS_MAX,
  LINKS_STORE,
  type LinkRecord,
  type LinkStats,
  linkStatsOf,
} from '../../wire/model/links/link.ts'
import { isMarker, markerOf, turnOf } from '../../wire/model/links/marker.ts'
import { checkText } from '../../wire/model/name-checks.ts'
import { defined } from '../base/options.ts'
import type { Store, StoreEntry } from '../stream/store.ts'

/** How often a change of a link's record is attempted if it keeps conflicting with a runner's writes. */
const CHANGE_TRIES_MAX = 1_000

export class LinkRecords {
  readonly #store: Store<unknown>
  readonly #options: { readonly signal: AbortSignal | undefined }

  constructor(store: Store<unknown>, signal: AbortSignal | undefined) {
    this.#store = store
    this.#options = { signal }
  }

  async get(name: string): Promise<StoreEntry<LinkRecord> | undefined> {
    const entry = await this.#store.get(checkText('name', name), this.#options).catch(ignoreNotFound)
    if (entry === undefined || isLinkRecord(entry.value)) return entry as StoreEntry<LinkRecord> | undefined
    throw new MeshError('Precondition', `the key '${name}' of '${LINKS_STORE}' is not a link that this release knows`)
  }

  async set(name: string, record: LinkRecord, ifRevision: number | null): Promise<number> {
    return (await this.#store.set(name, defined(record), { ...this.#options, ifRevision })).revision
  }

  /** Stores a new or resumed link's record. Fails if `check` rejects, or another link joins the same two streams. */
  async add(name: string, record: LinkRecord, ifRevision: number | null, check?: () => Promise<void>): Promise<void> {
    if (isMarker(name)) throw new MeshError('Validation', `the name '${name}' is reserved`)
    const others = (await this.#entries()).filter(([key]) => key !== name)
    if (others.length >= LINKS_MAX)
      throw new MeshError('LimitExceeded', `'${LINKS_STORE}' has ${LINKS_MAX} links already`)
    for (const [other, { value }] of others) {
      if (isLinkRecord(value) && !value.isRemoved && value.source === record.source && value.into === record.into)
        throw new MeshError('Precondition', `the link '${other}' copies this stream into '${record.into}' already`)
    }
    await check?.()
    if ((await this.#store.stats(this.#options).catch(ignoreNotFound)) === undefined)
      await this.#store.declare({}, this.#options)
    await this.set(name, record, ifRevision)
  }

  async list(nowMs: number): Promise<LinkStats[]> {
    const entries = await this.#entries()
    return entries.flatMap(([name, { value, timestamp }]) => linkStatsOf(name, value, timestamp.getTime(), nowMs) ?? [])
  }

  /** Returns the records of all links, including the removed ones. */
  async all(): Promise<(readonly [name: string, record: LinkRecord])[]> {
    return (await this.#entries()).flatMap(([name, { value }]) => (isLinkRecord(value) ? [[name, value] as const] : []))
  }

  async revisionOf(key: string): Promise<number | null> {
    return (await this.#store.get(key, this.#options))?.revision ?? null
  }

  async hasMarker(record: LinkRecord): Promise<boolean> {
    return (await this.#store.get(markerFor(record), this.#options)) !== undefined
  }

  /**
   * Writes the link's marker, a key in the store `meshmq.links`. While the marker exists, bindings do not route other
   * links' copies from the same source cluster into this link's destination. Write the link's record first, because
   * `pruneMarkers` deletes markers that have no record.
   */
  async mark(record: LinkRecord): Promise<void> {
    await this.#store.set(markerFor(record), true, this.#options)
  }

  /**
   * Deletes the marker keys (see `mark`) of removed links. The destination streams of those links can then get other
   * links' copies through bindings again.
   */
  async pruneMarkers(): Promise<void> {
    const markers = await this.#entries(isMarker)
    if (markers.length === 0) return
    const needed = new Set(
      (await this.all()).flatMap(([, record]) => (record.isRemoved ? [] : [markerFor(record), turnOf(record.into)])),
    )
    for (const [key, { revision }] of markers) {
      if (needed.has(key)) continue
      await this.#store.delete(key, { ...this.#options, ifRevision: revision }).catch((error: MeshError) => {
        if (error.code !== 'Conflict') throw error
      })
    }
  }

  /** Applies `update` to the record of an existing link, and retries after a write conflict. */
  async change(name: string, update: (record: LinkRecord) => LinkRecord | Promise<LinkRecord>): Promise<void> {
    for (let tries = 1; ; tries++) {
      const entry = await this.get(name)
      if (entry === undefined || entry.value.isRemoved) throw new MeshError('NotFound', `there is no link '${name}'`)
      try {
        const record = await update(entry.value)
        await this.set(name, record, entry.revision)
        if (record.isRemoved) await this.pruneMarkers()
        return
      } catch (error) {
        if ((error as MeshError).code !== 'Conflict' || tries === CHANGE_TRIES_MAX) throw error
      }
    }
  }

  async #entries(isWanted = (key: string) => !isMarker(key)): Promise<(readonly [string, StoreEntry<unknown>])[]> {
    const names = (await this.#store.keys('', this.#options).catch(ignoreNotFound)) ?? []
    const entries: (readonly [string, StoreEntry<unknown>])[] = []
    for (const name of names.filter(isWanted).slice(0, LINKS_MAX)) {
      const entry = await this.#store.get(name, this.#options)
      if (entry !== undefined) entries.push([name, entry])
    }
    return entries
  }
}

/** Returns a stopped link's record, updated to skip the missing or refused messages that have stopped the link. */
export function afterSkip(name: string, { problem, afterRefused, ...record }: LinkRecord): LinkRecord {
  if (problem?.kind === 'gap') return { ...record, skipsGaps: true }
  if (afterRefused !== undefined)
    return { ...record, offsets: afterRefused, deletedAhead: undefined, skipped: record.skipped + 1 }
  throw new MeshError(
    'Precondition',
    `the link '${name}' has nothing to skip: ${problem?.message ?? 'it has not stopped'}`,
  )
}

function markerFor(record: LinkRecord): string {
  return markerOf(clusterOf(record), record.into)
}

function ignoreNotFound(error: MeshError): undefined {
  if (error.code !== 'NotFound') throw error
}
