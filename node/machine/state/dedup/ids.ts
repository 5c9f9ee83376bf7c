/**
 * The table of dedup ids. Each `dedupId` is retained for its deduplication window, so that a second message with the
 * same id is not stored.
 *
 * Ids are grouped by the second in which they expire, and keep their insertion order within a group. So the cost of a
 * publish or a snapshot does not depend on the number of ids.
 *
 * There may be a million ids, so they are rows in *pages* of typed arrays, which V8's garbage collector does not scan.
 * Only a row's list pointers and its quota counter (account) ever change. A page is dropped when all its ids have
 * expired. So a snapshot can share the pages.
 *
 * An id is *released* (invalidated early) when its queue is deleted or purged, or when its message is removed by that
 * id. Lookups and limits ignore a released id, but its row stays. When half of all rows are released, an incremental
 * *sweep* drops these rows and copies the others to new pages.
 */
import { partitionPoint } from '../../base/binary-search.ts'
import { BloomFilter } from '../../base/bloom-filter.ts'
import { type DedupAccount, DedupAccounts, isReleased } from './accounts.ts'
import { type DedupKey, destinationOf, hashOfId, hasId, nameText } from './key.ts'

/** Identifies the first message that was published with a dedup id. */
export interface FirstMessage {
  readonly session: number
  readonly sequence: number
  /** Where the stream has stored the message, if it was an append. */
  readonly appended?: { readonly partition: number; readonly offset: number } | undefined
}

/**
 * The first message that was published with a dedup id, and the destination to which it was sent. The destination is
 * encoded as in a `DedupKey` (key.ts).
 */
export interface AddressedMessage extends FirstMessage {
  readonly destination: string
}

export interface DedupOwner {
  /** The name of the user who published the message. Empty if there is none. */
  readonly user: string
  /**
   * True if the dedup id was invalidated early, because its queue was deleted or purged or its message was removed.
   * Such an id counts toward no quota.
   */
  readonly isReleased: boolean
}

/** The progress of the incremental garbage collection (sweep) of dedup ids that were invalidated before expiry. */
export interface Sweep {
  /** Garbage collection visits the dedup ids in the order of their expiry, and has reached this expiry time. */
  readonly timeMs: number
  /** How many of the dedup ids that expire at `timeMs` the garbage collection has yet to visit. */
  readonly left: number
}

type RowName = Pick<DedupKey, 'bytes' | 'length' | 'characters' | 'hash'>

export interface DedupEntry extends FirstMessage, DedupOwner {
  /** The dedup key in UTF-8: the destination of the message, followed by its dedup id (key.ts). */
  readonly name: Uint8Array
  /** The machine time at which the id expires, milliseconds. */
  readonly untilMs: number
}

/** The ids that expire in the same second. */
interface ExpiryGroup {
  /** The row of the group's oldest dedup id. It is the head of a linked list, and is removed first. */
  first: number
  last: number
  size: number
}

const GROUP_MS = 1000
const PAGE_BITS = 8
const PAGE_ROWS = 2 ** PAGE_BITS
const AT_MASK = PAGE_ROWS - 1
const BUCKETS_MIN = 256
/**
 * A hash bucket consists of two numbers: its first row (or 0), and a bit filter. Each dedup id in the bucket sets one
 * bit of the filter, chosen by its hash. The bit of a new id is usually unset, so the lookup reads no rows and avoids
 * cache misses.
 */
const BUCKET_NUMBERS = 2
const FILTER = 1
/**
 * The maximum number of dedup ids to search in a hash bucket. The limit protects against hash flooding, in which a
 * publisher chooses ids that collide. A further id goes to a Map, whose hash function is unpredictable, unless its bit
 * in the bucket's filter is still unset.
 */
const BUCKET_ROWS_MAX = 16

/**
 * Each dedup id has three values in `IdPage.numbers`: the session and the sequence number of the first message with
 * that id, and the machine time at which the id expires.
 */
const ROW_NUMBERS = 3
const SEQUENCE = 1
const UNTIL_MS = 2
/**
 * Each dedup id has five values in `IdPage.links`: its hash, the next row in its hash bucket, the next row that expires
 * in the same second, the end of its key in `IdPage.names`, and the key's length in characters.
 */
const ROW_LINKS = 5
const NEXT = 1
const FOLLOWING = 2
const NAME_END = 3
const CHARACTERS = 4

class IdPage {
  readonly number: number
  readonly numbers = new Float64Array(ROW_NUMBERS * PAGE_ROWS)
  readonly links = new Int32Array(ROW_LINKS * PAGE_ROWS)
  /** For each dedup id, the usage counter of its user and queue. Unset for an id that has neither. */
  readonly accounts: (DedupAccount | undefined)[] = []
  /** For each dedup id, the partition and offset of its message in a stream, or -1. Allocated on first use. */
  offsets: Float64Array | undefined
  /** The dedup keys (destination and id) of the page's rows, concatenated, in UTF-8. */
  names = new Uint8Array(16 * PAGE_ROWS)
  /**
   * A Bloom filter of the page's dedup ids, for searches by id across all destinations. It is built on demand, once the
   * page is full.
   */
  ids: BloomFilter | undefined
  /** How many rows of the page have been filled with dedup ids, including those that were removed since. */
  rows = 0
  /** How many of the page's dedup ids have not been removed. A full page is dropped when this reaches 0. */
  left = 0

  constructor(number: number) {
    this.number = number
  }

  nameStart(at: number): number {
    return at === 0 ? 0 : this.nameEnd(at - 1)
  }

  nameEnd(at: number): number {
    return this.links[ROW_LINKS * at + NAME_END]!
  }

  summarize(): void {
    this.ids = new BloomFilter(PAGE_ROWS)
    for (let at = 0; at < this.rows; at++)
      this.ids.add(hashOfId(this.names, this.nameStart(at), this.nameEnd(at), true))
  }

  hasName(at: number, { bytes, length }: DedupKey): boolean {
    const start = this.nameStart(at)
    if (this.nameEnd(at) - start !== length) return false
    const { names } = this
    // Compare the bytes backwards, since dedup keys mostly differ at their end.
    for (let i = length - 1; i >= 0; i--) if (names[start + i] !== bytes[i]) return false
    return true
  }

  /** Stores a dedup id in the page's next free row, and returns that row's index in the page. */
  add({ bytes, length, characters, hash }: RowName, first: FirstMessage, untilMs: number): number {
    const { session, sequence, appended } = first
    const at = this.rows++
    const start = this.nameStart(at)
    if (start + length > this.names.length) {
      const names = new Uint8Array(2 * (start + length))
      names.set(this.names)
      this.names = names
    }
    for (let i = 0; i < length; i++) this.names[start + i] = bytes[i]!
    this.numbers[ROW_NUMBERS * at] = session
    this.numbers[ROW_NUMBERS * at + SEQUENCE] = sequence
    this.numbers[ROW_NUMBERS * at + UNTIL_MS] = untilMs
    this.links[ROW_LINKS * at] = hash
    this.links[ROW_LINKS * at + NAME_END] = start + length
    this.links[ROW_LINKS * at + CHARACTERS] = characters
    if (appended !== undefined) {
      this.offsets ??= new Float64Array(2 * PAGE_ROWS).fill(-1)
      this.offsets[2 * at] = appended.partition
      this.offsets[2 * at + 1] = appended.offset
    }
    this.left++
    return at
  }
}

export class DedupIds {
  #buckets = new Int32Array(BUCKET_NUMBERS * BUCKETS_MIN)
  /**
   * The pages that store the dedup ids, by page number. Freed pages are undefined. So is page 0, because the row number
   * 0 stands for no row.
   */
  #pages: (IdPage | undefined)[] = [undefined]
  readonly #freePages: number[] = []
  /**
   * The pages to which new dedup ids are added. Ids share a page if their deduplication windows round down to the same
   * power of two. So a page's ids expire at about the same time, and a few long-lived ids do not keep many pages in
   * memory.
   */
  readonly #open: IdPage[] = []
  /** The row numbers of the dedup ids that did not fit into their hash bucket, by dedup key. */
  readonly #overflow = new Map<string, number>()
  readonly #groups = new Map<number, ExpiryGroup>()
  /** The machine times, in whole seconds and ascending, at which a group of dedup ids expires. */
  readonly #times: number[] = []
  /** The expiry group to which the last id was added. The next id usually goes there too. */
  #lastGroup: ExpiryGroup | undefined
  #lastTimeMs = 0
  #size = 0
  #characters = 0
  readonly accounts = new DedupAccounts()
  /**
   * The progress of the garbage collection of invalidated dedup ids, if one is running. Outside this class, only the
   * restore of a checkpoint may set this field.
   */
  sweep: Sweep | undefined

  /** The number of stored dedup ids, including invalidated and expired ones that are not removed yet. */
  get size(): number {
    return this.#size
  }

  /** The total length of all stored dedup keys (destination and id), in characters. */
  get characters(): number {
    return this.#characters
  }

  /**
   * The machine time at which `forget` should run next. It is 0 while invalidated dedup ids are being
   * garbage-collected, and Infinity if the table is empty.
   */
  get dueMs(): number {
    return this.sweep === undefined ? (this.#times[0] ?? Number.POSITIVE_INFINITY) : 0
  }

  /** Returns the first message with this dedup key, or undefined if the key is unknown, expired or invalidated. */
  find(name: DedupKey, nowMs: number): FirstMessage | undefined {
    const row = this.#rowOf(name, nowMs)
    return row === 0 ? undefined : firstMessage(this.#pages[row >>> PAGE_BITS]!, row & AT_MASK)
  }

  /** Returns the number of the row that stores this dedup key and is still valid, or 0 if there is none. */
  #rowOf(name: DedupKey, nowMs: number): number {
    const { hash } = name
    for (let row = this.#rowsToSearch(hash); row !== 0;) {
      const page = this.#pages[row >>> PAGE_BITS]!
      const at = row & AT_MASK
      if (page.links[ROW_LINKS * at] === hash && isValid(page, at, nowMs) && page.hasName(at, name)) return row
      row = page.links[ROW_LINKS * at + NEXT]!
    }
    const row = this.#overflow.size === 0 ? undefined : this.#overflow.get(nameText(name.bytes, name.length))
    return row !== undefined && isValid(this.#pages[row >>> PAGE_BITS]!, row & AT_MASK, nowMs) ? row : 0
  }

  /**
   * Searches all destinations for a dedup id, given in UTF-8, and returns the first message with that id for each
   * destination. Skips pages whose Bloom filter rules out the id. Yields after every `slice` rows, and the table may
   * change meanwhile.
   */
  *findEverywhere(id: Uint8Array, nowMs: number, slice: number): Generator<undefined, AddressedMessage[]> {
    const found: AddressedMessage[] = []
    const hash = hashOfId(id, 0, id.length, false)
    let pagesRead = 0
    for (const page of [...this.#pages]) {
      if (page === undefined || page.ids?.mayHave(hash) === false) continue
      if (page.ids === undefined && page.rows === PAGE_ROWS) page.summarize()
      for (let at = 0; at < page.rows; at++) {
        const start = page.nameStart(at)
        const end = page.nameEnd(at)
        if (!hasId(page.names, start, end, id) || !isValid(page, at, nowMs)) continue
        found.push({ ...firstMessage(page, at), destination: destinationOf(page.names, start, end, id) })
      }
      if (++pagesRead % (slice / PAGE_ROWS) === 0) yield
    }
    return found
  }

  /**
   * Invalidates one dedup id before its expiry, so that it can be used again. The id must be valid, and its message
   * must have been sent to a queue by name.
   */
  releaseOne(name: DedupKey, nowMs: number): void {
    const row = this.#rowOf(name, nowMs)
    const { accounts } = this.#pages[row >>> PAGE_BITS]!
    accounts[row & AT_MASK] = this.accounts.releaseOne(accounts[row & AT_MASK]!, name.characters)
    this.#considerSweep()
  }

  /** Invalidates the dedup ids of the messages sent by name to this queue or stream, when it is deleted or purged. */
  release(queue: number): void {
    this.accounts.release(queue)
    this.#considerSweep()
  }

  /**
   * Stores a dedup id until `untilMs`. The table must not have a valid id with the same key. `account` is the id's
   * quota counter: the result of `accounts.open`, or `RELEASED` for an id that is already invalid.
   */
  add(name: RowName, first: FirstMessage, untilMs: number, nowMs: number, account?: DedupAccount): void {
    const page = this.#openPage(untilMs - nowMs)
    const row = page.number * PAGE_ROWS + page.add(name, first, untilMs)
    if (account !== undefined) {
      page.accounts[row & AT_MASK] = account
      this.accounts.count(account, 1, name.characters)
    }
    this.#append(row, Math.ceil(untilMs / GROUP_MS) * GROUP_MS)
    if (BUCKET_NUMBERS * this.#size >= this.#buckets.length) this.#grow()
    this.#link(row, page, name)
    this.#size++
    this.#characters += name.characters
  }

  /**
   * Removes expired dedup ids, then continues any running garbage collection of invalidated ids. Visits at most `most`
   * ids, and returns their number.
   */
  forget(nowMs: number, most: number): number {
    let removed = 0
    while (removed < most && this.#times.length > 0 && this.#times[0]! <= nowMs) {
      const timeMs = this.#times[0]!
      const group = this.#groups.get(timeMs)!
      for (; group.size > 0 && removed < most; removed++) this.#removeFirst(group)
      if (group.size > 0) break
      this.#dropGroup(timeMs)
      this.#times.shift()
    }
    if (this.sweep !== undefined) removed += this.#continueSweep(this.sweep, nowMs, most - removed)
    this.#considerSweep()
    return removed
  }

  #dropGroup(timeMs: number): void {
    if (this.#groups.get(timeMs) === this.#lastGroup) this.#lastGroup = undefined
    this.#groups.delete(timeMs)
  }

  /** Starts to garbage-collect invalidated dedup ids once they make up half of the table, by count or by length. */
  #considerSweep(): void {
    const { ids, characters } = this.accounts.released
    if (ids === 0) this.sweep = undefined
    else if (2 * ids >= this.#size || 2 * characters >= this.#characters) this.sweep ??= { timeMs: 0, left: 0 }
  }

  /** Continues the garbage collection of invalidated dedup ids. Returns the number of ids visited. */
  #continueSweep({ timeMs, left }: Sweep, nowMs: number, most: number): number {
    const times = this.#times
    const start = partitionPoint(times.length, (i) => times[i]! < timeMs)
    let [end, visited] = [start, 0]
    for (; end < times.length && visited < most; end++) {
      const group = this.#groups.get(times[end]!)!
      left = times[end] === timeMs ? Math.min(left, group.size) : group.size
      timeMs = times[end]!
      for (; left > 0 && visited < most; left--, visited++) this.#sweepFirst(group, nowMs)
      if (group.size === 0) this.#dropGroup(timeMs)
    }
    this.sweep = end === times.length && visited < most ? undefined : { timeMs, left }
    times.splice(start, end - start, ...times.slice(start, end).filter((each) => this.#groups.has(each)))
    return visited
  }

  /**
   * One step of garbage collection: removes the group's first dedup id. Unless the id was invalidated, it is copied to
   * a new row at the end of the group. Copying the ids allows their old page to be freed.
   */
  #sweepFirst(group: ExpiryGroup, nowMs: number): void {
    const page = this.#pages[group.first >>> PAGE_BITS]!
    const at = group.first & AT_MASK
    const account = page.accounts[at]
    this.#removeFirst(group)
    if (account !== undefined && isReleased(account)) return
    const bytes = page.names.subarray(page.nameStart(at), page.nameEnd(at))
    const [hash, characters] = [page.links[ROW_LINKS * at]!, page.links[ROW_LINKS * at + CHARACTERS]!]
    const untilMs = page.numbers[ROW_NUMBERS * at + UNTIL_MS]!
    const name = { bytes, length: bytes.length, characters, hash }
    this.add(name, firstMessage(page, at), untilMs, nowMs, account && this.accounts.open(account.user, account.queue))
  }

  /** Takes a snapshot of the dedup ids for a checkpoint or a state hash, without copying their pages. */
  snapshot(): IdsSnapshot {
    const groups = this.#times.map((timeMs) => ({ ...this.#groups.get(timeMs)! }))
    return new IdsSnapshot([...this.#pages], groups, this.#size, this.accounts.releases)
  }

  /** Returns the page (block of table rows) for a new dedup id whose deduplication window is `forMs`. */
  #openPage(forMs: number): IdPage {
    const kind = Math.clz32(forMs)
    const known = this.#open[kind]
    if (known !== undefined && known.rows < PAGE_ROWS) return known
    const page = new IdPage(this.#freePages.pop() ?? this.#pages.length)
    this.#pages[page.number] = page
    this.#open[kind] = page
    return page
  }

  #append(row: number, timeMs: number): void {
    const group = this.#lastGroup !== undefined && this.#lastTimeMs === timeMs ? this.#lastGroup : this.#groupAt(timeMs)
    this.#lastGroup = group
    this.#lastTimeMs = timeMs
    if (group.size === 0) group.first = row
    else this.#pages[group.last >>> PAGE_BITS]!.links[ROW_LINKS * (group.last & AT_MASK) + FOLLOWING] = row
    group.last = row
    group.size++
  }

  #groupAt(timeMs: number): ExpiryGroup {
    const known = this.#groups.get(timeMs)
    if (known !== undefined) return known
    const group = { first: 0, last: 0, size: 0 }
    this.#groups.set(timeMs, group)
    let index = this.#times.length
    while (index > 0 && this.#times[index - 1]! > timeMs) index--
    this.#times.splice(index, 0, timeMs)
    return group
  }

  /** Returns the head of the hash chain to search for a dedup id, or 0 if the id is certainly not in it. */
  #rowsToSearch(hash: number): number {
    const bucket = bucketOf(this.#buckets, hash)
    return (this.#buckets[bucket + FILTER]! & filterBitOf(hash)) === 0 ? 0 : this.#buckets[bucket]!
  }

  #link(row: number, page: IdPage, { hash, bytes, length }: RowName): void {
    let rows = 0
    for (let next = this.#rowsToSearch(hash); next !== 0 && rows < BUCKET_ROWS_MAX; next = this.#nextOf(next)) rows++
    if (rows === BUCKET_ROWS_MAX) this.#addOverflow(nameText(bytes, length), row)
    else putFirst(this.#buckets, row, page)
  }

  /**
   * Adds a dedup id to the overflow Map, which takes the ids whose hash bucket is full. If the Map already has the key,
   * the row that stays valid longer wins. Such duplicates occur when garbage collection copies an expired id, or when a
   * checkpoint restores an invalidated id.
   */
  #addOverflow(name: string, row: number): void {
    const previous = this.#overflow.get(name)
    if (previous === undefined || this.#untilMsOf(previous) <= this.#untilMsOf(row)) this.#overflow.set(name, row)
  }

  #untilMsOf(row: number): number {
    return validUntilMs(this.#pages[row >>> PAGE_BITS]!, row & AT_MASK)
  }

  #hashOf(row: number): number {
    return this.#pages[row >>> PAGE_BITS]!.links[ROW_LINKS * (row & AT_MASK)]!
  }

  #nextOf(row: number): number {
    return this.#pages[row >>> PAGE_BITS]!.links[ROW_LINKS * (row & AT_MASK) + NEXT]!
  }

  #unlink(row: number, page: IdPage): void {
    const at = row & AT_MASK
    const bucket = bucketOf(this.#buckets, page.links[ROW_LINKS * at]!)
    let before = 0
    for (let next = this.#buckets[bucket]!; next !== row; next = this.#nextOf(next)) {
      if (next === 0) {
        const name = nameText(page.names.subarray(page.nameStart(at), page.nameEnd(at)))
        // An expired dedup id may have been used again. Do not delete the newer message's entry.
        if (this.#overflow.get(name) === row) this.#overflow.delete(name)
        return
      }
      before = next
    }
    const after = page.links[ROW_LINKS * at + NEXT]!
    if (before === 0) this.#buckets[bucket] = after
    else this.#pages[before >>> PAGE_BITS]!.links[ROW_LINKS * (before & AT_MASK) + NEXT] = after
    let filterBits = 0
    for (let next = this.#buckets[bucket]!; next !== 0; next = this.#nextOf(next))
      filterBits |= filterBitOf(this.#hashOf(next))
    this.#buckets[bucket + FILTER] = filterBits
  }

  #grow(): void {
    const previous = this.#buckets
    const buckets = new Int32Array(2 * previous.length)
    for (let bucket = 0; bucket < previous.length; bucket += BUCKET_NUMBERS) {
      for (let row = previous[bucket]!; row !== 0;) {
        const next = this.#nextOf(row)
        putFirst(buckets, row, this.#pages[row >>> PAGE_BITS]!)
        row = next
      }
    }
    this.#buckets = buckets
  }

  #removeFirst(group: ExpiryGroup): void {
    const row = group.first
    const page = this.#pages[row >>> PAGE_BITS]!
    const at = ROW_LINKS * (row & AT_MASK)
    this.#unlink(row, page)
    group.first = page.links[at + FOLLOWING]!
    group.size--
    this.#size--
    this.#characters -= page.links[at + CHARACTERS]!
    const account = page.accounts[row & AT_MASK]
    if (account !== undefined) this.accounts.count(account, -1, -page.links[at + CHARACTERS]!)
    page.left--
    if (page.left > 0 || page.rows < PAGE_ROWS) return
    this.#pages[page.number] = undefined
    this.#freePages.push(page.number)
  }
}

/** A snapshot of the dedup ids, which can be read once, in the order of their expiry. */
export class IdsSnapshot {
  readonly #pages: readonly (IdPage | undefined)[]
  readonly #groups: readonly ExpiryGroup[]
  /**
   * The number of early invalidations of dedup ids before this snapshot was taken. An id that is invalidated later must
   * still appear as valid in the snapshot.
   */
  readonly #releases: number
  #group = 0
  left: number

  constructor(pages: readonly (IdPage | undefined)[], groups: readonly ExpiryGroup[], size: number, releases: number) {
    this.#releases = releases
    this.#pages = pages
    this.#groups = groups
    this.left = size
  }

  /** Returns the snapshot's next dedup id. Call it only while `left` is above 0. */
  next(): DedupEntry {
    const group = this.#groups[this.#group]!
    const page = this.#pages[group.first >>> PAGE_BITS]!
    const at = group.first & AT_MASK
    group.first = page.links[ROW_LINKS * at + FOLLOWING]!
    if (--group.size === 0) this.#group++
    this.left--
    const name = page.names.subarray(page.nameStart(at), page.nameEnd(at))
    const { session, sequence, appended } = firstMessage(page, at)
    const untilMs = page.numbers[ROW_NUMBERS * at + UNTIL_MS]!
    const { user = '', releasedAt = Number.POSITIVE_INFINITY } = page.accounts[at] ?? {}
    const isReleased = releasedAt <= this.#releases
    return { name, session, sequence, appended, untilMs, user: isReleased ? '' : user, isReleased }
  }
}

/** Returns the array index at which the hash's bucket begins in `buckets`. */
function bucketOf(buckets: Int32Array, hash: number): number {
  return Math.imul(hash, BUCKET_NUMBERS) & (buckets.length - 1)
}

/** If this bit is unset in the filter of the hash's bucket, the id is not in the bucket. */
function filterBitOf(hash: number): number {
  return 1 << (hash >>> 27)
}

function putFirst(buckets: Int32Array, row: number, { links }: IdPage): void {
  const at = ROW_LINKS * (row & AT_MASK)
  const bucket = bucketOf(buckets, links[at]!)
  links[at + NEXT] = buckets[bucket]!
  buckets[bucket] = row
  buckets[bucket + FILTER]! |= filterBitOf(links[at]!)
}

/** Returns the machine time at which the row's dedup id expires, or 0 if the id was invalidated early. */
function validUntilMs({ numbers, accounts }: IdPage, at: number): number {
  const account = accounts[at]
  return account !== undefined && isReleased(account) ? 0 : numbers[ROW_NUMBERS * at + UNTIL_MS]!
}

function isValid(page: IdPage, at: number, nowMs: number): boolean {
  return validUntilMs(page, at) > nowMs
}

function firstMessage({ numbers, offsets }: IdPage, at: number): FirstMessage {
  const appended =
    offsets && offsets[2 * at]! >= 0 ? { partition: offsets[2 * at]!, offset: offsets[2 * at + 1]! } : undefined
  return { session: numbers[ROW_NUMBERS * at]!, sequence: numbers[ROW_NUMBERS * at + SEQUENCE]!, appended }
}
