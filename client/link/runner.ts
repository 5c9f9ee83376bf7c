/**
 * Runs a link in rounds. A round reads the link's record, reads one page of the source, and commits the copies with the
 * new record in one transaction, on the condition that the record is unchanged. No position is kept between rounds, so
 * after any error or unknown outcome the next round simply begins.
 */

import { MeshError } from '../../wire/errors.ts'
import { limits } from '../../wire/limits.ts'
import { LINK_HEARTBEAT_MS, LINKS_STORE, type LinkRecord } from '../../wire/model/links/link.ts'
import { turnOf } from '../../wire/model/links/marker.ts'
import { endOfLog, includesPoint, isForgotten, type LogPoint } from '../../wire/model/links/term-history.ts'
import type { StreamPage } from '../../wire/model/stream.ts'
import { offsetsAfter } from '../../wire/model/stream.ts'
import { LinkRecords } from '../admin/links.ts'
import { defined } from '../base/options.ts'
import { sleep } from '../base/timeouts.ts'
import { Client } from '../client.ts'
import type { Packed } from '../publish/pending-items.ts'
import { contentOf } from '../publish/pending-transaction.ts'
import type { SessionContext } from '../publish/session-context.ts'
import { storeWrite } from '../publish/stream-writes.ts'
import type { Start } from '../stream/read-options.ts'
import type { StoreEntry } from '../stream/store.ts'
import { ArrivedMessages, originOf } from './arrived-messages.ts'
import {
  checkDeletedAhead,
  checkDeletions,
  checkDestination,
  checkEnds,
  checkSource,
  lacksCopies,
  withResumeOffsets,
} from './checks.ts'
import { copyOf } from './copy.ts'
import { CycleFilter, type FilterResult } from './cycle-filter.ts'
import {
  coverageOf,
  destinationOf,
  distance,
  type EndState,
  isSameTerm,
  LinkEnd,
  lagOf,
  messagesOf,
  type StoredMessage,
} from './link-end.ts'
import { LinkedStreams } from './linked-streams.ts'
import { nextPage } from './next-page.ts'
import { OtherLinks, uncheckedFrom } from './other-links.ts'
import { ignoreRefusal, isRefusal, isTransient, Stop } from './stop.ts'

/** The pause after an error. A standby runner takes over when the link's record has not changed for this long. */
const PAUSE_MS = 500
/** The longest pause of a stopped link between two attempts. Each refused attempt costs the destination a log entry. */
const STOPPED_MS_MAX = 10_000
const POLL_MS = 2_000
/**
 * The minimum interval between writes of a temporary error into the link's record. Each write changes the record's
 * revision, and so fails the pending batch of any other runner.
 */
const OUTAGE_REPORT_MS = 30_000
const OUTAGE_CHARACTERS_MAX = 1_000
/** The most messages in a batch. Each may need its own topic in the frame, and the link's record needs one too. */
const BATCH_MESSAGES_MAX = limits.frameTopicsMax - 1

export interface RunnerSettings {
  readonly name: string
  readonly from: Client
  readonly stream: string
  readonly to: Client
  readonly into: string
  readonly start: Start
  readonly maxHops: number
  readonly signal: AbortSignal | undefined
}

type Entry = StoreEntry<LinkRecord>

export class LinkRunner {
  readonly #settings: RunnerSettings
  readonly #source: LinkEnd
  readonly #destination: LinkEnd
  readonly #records: LinkRecords
  readonly #others: OtherLinks
  readonly #linked: LinkedStreams
  readonly #arrived: ArrivedMessages
  readonly #context: SessionContext
  /** The last queried state of the source stream, which the next read starts from. Cleared after an error. */
  #before: EndState | undefined
  /** The destination stream's state from the previous round. It is used to detect an election since then. */
  #destinationBefore: EndState | undefined
  /** The batch size. Halved when a batch is refused, until the refused message is alone; doubled after a success. */
  #batchMax = BATCH_MESSAGES_MAX
  /**
   * A position in the destination's Raft log at which the link existed. A log without it was restored or rolled back.
   */
  #openAt: LogPoint | undefined
  #stoppedMs = PAUSE_MS
  #heartbeatDueMs = 0
  #markerCheckDueMs = 0
  #lastJoin: number | undefined
  #outageReportDueMs = 0
  #warning: string | undefined

  constructor(settings: RunnerSettings) {
    const { from, stream, to, into, signal } = settings
    this.#settings = settings
    this.#source = new LinkEnd('source', from, stream, signal)
    this.#destination = new LinkEnd('destination', to, into, signal)
    this.#records = new LinkRecords(to.store(LINKS_STORE), signal)
    this.#others = new OtherLinks(settings.name, this.#records, this.#source, this.#destination)
    this.#linked = new LinkedStreams(this.#destination, this.#others)
    this.#arrived = new ArrivedMessages(this.#destination)
    this.#context = this.#destination.session.context()
  }

  /** Copies messages round by round, and resolves when the link is removed. */
  async run(): Promise<void> {
    const { name, stream, into, signal } = this.#settings
    for (let isOpen = false, isStandby = false; ;) {
      try {
        if (!isOpen) await this.#open()
        isOpen = true
        this.#openAt ??= await this.#destination.state().then(({ terms }) => endOfLog(terms), ignoreRefusal)
        const entry = await this.#records.get(name)
        if (entry === undefined || entry.value.isRemoved) {
          if (!(await this.#wasRecordLost(entry))) return await this.#records.pruneMarkers().catch(ignoreRefusal)
          isOpen = false
          continue
        }
        if (entry.value.stream !== stream || entry.value.into !== into)
          throw new MeshError(
            'Precondition',
            `the link '${name}' copies '${entry.value.stream}' into '${entry.value.into}'`,
          )
        if (isStandby) isStandby = await this.#changesWithin(entry.revision, PAUSE_MS)
        else await this.#round(entry).catch((error: unknown) => this.#stop(entry, error))
      } catch (error) {
        if (!(error instanceof MeshError) || !(isTransient(error) || error.retryable)) throw error
        this.#before = undefined
        isStandby = error.code === 'Conflict'
        if (isStandby) continue
        this.#warn('a link waits', error.message)
        await this.#reportOutage(error)
        await sleep(this.#context.clock, PAUSE_MS, signal)
      }
    }
  }

  /** Whether the link's record was lost in a restore or rollback of the destination. False if the link was removed. */
  async #wasRecordLost(entry: Entry | undefined): Promise<boolean> {
    const openAt = this.#openAt
    if (openAt === undefined) return false
    // If the link is marked as removed, ignore a refusal of this query: the destination stream may be deleted too.
    const to = await this.#destination
      .state()
      .catch((error: unknown) => (entry ? ignoreRefusal(error) : Promise.reject(error)))
    if (to === undefined) return false
    const { terms } = to
    if (includesPoint(terms, openAt) || isForgotten(terms, openAt[0])) return false
    const { name, start } = this.#settings
    if (entry === undefined && start.kind === 'new') {
      const cause = `the destination was restored or rolled back to before the link '${name}'`
      throw new MeshError('Precondition', `${cause}; run it again, from the time of its first start`)
    }
    this.#openAt = undefined
    this.#markerCheckDueMs = 0
    return true
  }

  /** Creates the link, or resumes a removed one. */
  async #open(): Promise<void> {
    const { name, stream, into, start } = this.#settings
    const { value: known, revision = null } = (await this.#records.get(name)) ?? {}
    if (known !== undefined && !known.isRemoved) return
    const [from, to] = [await this.#source.state(), await this.#destination.state()]
    checkEnds(from, to)
    if (known?.stream === stream && known.into === into)
      return await this.#records.add(name, { ...known, isRemoved: undefined, unchecked: [] }, revision)
    const position = await this.#source.positionAt(start)
    // Retention may remove the oldest messages before the link's first read, so allow a gap at the start.
    const skipsGaps = start.kind === 'first' && position.offsets.some((offset) => offset > 0)
    const counts = { copied: 0, skipped: 0, filtered: 0 }
    const end = { destination: destinationOf(to), unchecked: uncheckedFrom(to) }
    const record: LinkRecord = { version: 1, stream, into, ...position, ...end, ...counts, skipsGaps }
    const check = async () => this.#others.checkNew(record, await this.#source.state(), to)
    await this.#records.add(name, record, revision, check).catch(async (error: unknown) => {
      // Ignore the error if another runner has created the same link meanwhile. The check for duplicates may have found
      // the messages that this other runner has copied.
      if (!isRefusal(error) || ((await this.#records.get(name))?.revision ?? null) === revision) throw error
    })
  }

  /**
   * Prepares the link for copying. Records the destination's identity, writes the key that marks the stream as a link's
   * destination, and searches that stream for duplicates. Returns whether the link's record has changed.
   */
  async #prepare({ value, revision }: Entry): Promise<boolean> {
    const nowMs = this.#context.clock.now()
    const isPrepared = value.destination !== undefined && value.unchecked === undefined
    if (isPrepared && nowMs < this.#markerCheckDueMs) return false
    // Delete the marker keys (wire/model/links/marker.ts) that no link needs. Markers and link records can get out of
    // step through the CLI command `store unset`, or a link's reset to another cluster.
    if (this.#markerCheckDueMs === 0 || !isPrepared) await this.#records.pruneMarkers().catch(ignoreRefusal)
    const to = await this.#destination.state()
    if (isPrepared && value.isMarked && (await this.#records.hasMarker(value))) {
      this.#markerCheckDueMs = nowMs + LINK_HEARTBEAT_MS
      return false
    }
    const from = await this.#source.state()
    checkSource(value, from)
    checkDestination(value, from, to)
    if (value.destination === undefined && lacksCopies(value, from, to))
      this.#warn(
        'a link continues',
        `'${value.into}' lacks earlier copies; reset the link to 'first' to copy them again`,
      )
    await this.#records.mark(value)
    let { startedMs } = value
    if (value.unchecked !== undefined) {
      await this.#others.checkOpened(value, from, await this.#destination.state())
      await this.#others.announce(value, revision)
    } else {
      // So far, no marker key protected this link's destination. Other links may already have delivered
      // some of its messages there, through bindings. Setting `startedMs` makes the runner filter out those duplicates
      // instead of stopping the link.
      startedMs = (await this.#source.state()).terms.at(-1)!.lastMs
    }
    const prepared = { destination: destinationOf(to), unchecked: undefined, isMarked: true, startedMs }
    await this.#records.set(this.#settings.name, { ...value, ...prepared, lag: lagOf(from, value.offsets) }, revision)
    this.#others.forget()
    return true
  }

  async #round(entry: Entry): Promise<void> {
    if (await this.#prepare(entry)) return
    const { value, revision } = entry
    // Query the source's state again if the cached state is older than the messages that another runner has copied.
    if (this.#before === undefined || !includesPoint(this.#before.terms, value.seen))
      this.#before = await this.#source.state()
    const before = this.#before
    checkSource(value, before)
    const pollMs = Math.min(POLL_MS, Math.floor(Client.settingsOf(this.#settings.from).requestTimeoutMs / 2))
    const { page, record } = await nextPage(this.#source, value, before, pollMs)
    const to = await this.#destination.state()
    const from = await this.#source.state()
    this.#before = from
    const toBefore = this.#destinationBefore
    this.#destinationBefore = to
    // Start over if either cluster has had an election. The messages or the link's record may have been rolled back.
    if (!isSameTerm(before, from) || toBefore === undefined || !isSameTerm(toBefore, to)) return
    if (!value.isMarked) {
      this.#markerCheckDueMs = 0
      return
    }
    checkSource(value, from)
    checkDestination(value, from, to)
    checkEnds(from, to)
    if (!value.skipsGaps) checkDeletions(value, from)
    const isIdle = distance(value.offsets, offsetsAfter(page)) === 0 && !value.problem && !value.skipsGaps
    if (isIdle) this.#arrived.forget()
    const isCurrent = !value.outage && value.lag === lagOf(from, value.offsets)
    if (isIdle && isCurrent && this.#context.clock.now() < this.#heartbeatDueMs) return
    const messages = messagesOf(page)
    if (value.lastJoin !== this.#lastJoin) this.#others.forget()
    this.#lastJoin = value.lastJoin
    const accepted = value.skipsGaps && { deletedBelow: from.deletedEnd, deletedAhead: undefined }
    await this.#copy(page, messages, { ...record, ...accepted }, revision, from, to)
  }

  /** Copies the page's messages into the destination, or as many of them as the destination accepts. */
  async #copy(
    page: StreamPage,
    messages: readonly StoredMessage[],
    record: LinkRecord,
    revision: number,
    from: EndState,
    to: EndState,
  ): Promise<void> {
    const unique = await new CycleFilter(from, this.#destination, to).filter(messages, this.#settings.maxHops)
    const { results, turn } = await this.#withoutArrived(unique, record, from, to)
    const linkSourceOf = await this.#linked.decide(messages, from, to)
    for (;;) {
      const batch = messages.slice(0, this.#batchMax)
      const offsets = batch.length === messages.length ? offsetsAfter(page) : offsetsAfterBatch(page, batch)
      const [lag, seen] = [lagOf(from, offsets), endOfLog(from.terms)]
      const nextMs =
        (messages[batch.length] ?? batch.at(-1))?.row.wallMs ?? record.behindSinceMs ?? from.terms.at(-1)!.lastMs
      const deletedAhead = await checkDeletedAhead(record, offsets, this.#source, from)
      try {
        const copies = results
          .slice(0, batch.length)
          .flatMap((each) => copyOf(each, from, to, linkSourceOf(each.message), record.refillsBelow) ?? [])
        const [copied, filtered] = [record.copied + copies.length, record.filtered + batch.length - copies.length]
        const behindSinceMs = lag === 0 ? undefined : nextMs
        const progress = {
          offsets,
          seen,
          coverage: coverageOf(from),
          lag,
          behindSinceMs,
          copied,
          filtered,
          deletedAhead,
        }
        return await this.#commit([...turn, ...copies], { ...record, ...progress }, revision)
      } catch (error) {
        if (!isRefusal(error) || batch.length === 0) throw error
        if (await this.#linked.learnFrom(error)) return
        checkDestination(record, from, await this.#destination.state())
        this.#batchMax = Math.ceil(batch.length / 2)
        if (batch.length > 1) continue
        const { partition, offset, row } = batch[0]!
        const cause = `${error.code}: ${error.message.replace(/^message \d+ of the transaction: /, '')}`
        const changes = { ...record, seen, lag: lag + 1, behindSinceMs: row.wallMs, afterRefused: offsets }
        throw new Stop(
          'refused',
          `offset ${offset} of partition ${partition} is refused (${cause}); remove the cause, or skip it`,
          changes,
        )
      }
    }
  }

  /**
   * Filters out the messages that have reached the destination by another path. If other links write to the same
   * stream, also returns `turn`, a conditional store write that acts as an optimistic lock. It fails this link's batch
   * if another link has copied such messages since the check.
   */
  async #withoutArrived(results: readonly FilterResult[], record: LinkRecord, from: EndState, to: EndState) {
    const { into, startedMs = 0 } = record
    const wanted = results.filter(({ isFiltered }) => !isFiltered)
    if (wanted.length === 0) return { results, turn: [] }
    // Old messages are normally checked for duplicates, but not if the destination stream keeps keys. There the check
    // could skip a key's newer message, and copy an older message that the destination had removed. The older message
    // would then become the key's value.
    const keepsKeys = to.isCompacted || to.maxKeys !== undefined
    const merged = await this.#others.merged(record, to.isCompacted ? [] : wanted.map(({ message }) => message), from)
    const storedBy = (ms: number) =>
      wanted.filter(
        (each) => each.returnsTo || merged.has(each.message) || (!keepsKeys && originOf(each, from)[3] <= ms),
      )
    // Messages from before the destination's current Raft term may be duplicates too. The term may have begun with a
    // restore from a backup, after which several links may copy the same lost messages.
    const older = storedBy(Math.max(startedMs, to.terms.at(-1)!.firstMs))
    if (wanted.some(({ returnsTo }) => returnsTo)) this.#others.forget()
    const isShared = older.length > 0 && (await this.#others.leadInto(into))
    const doubtful = isShared ? older : keepsKeys ? [] : wanted.filter((each) => originOf(each, from)[3] <= startedMs)
    if (doubtful.length === 0) return { results, turn: [] }
    const key = turnOf(into)
    const ifRevision = isShared ? await this.#records.revisionOf(key) : undefined
    const arrived = await this.#arrived.among(doubtful, from, isShared)
    return {
      results: results.map((each) => (arrived.has(each) ? { ...each, isFiltered: true } : each)),
      turn: ifRevision === undefined ? [] : [storeWrite(LINKS_STORE, 'set', key, true, { ifRevision })],
    }
  }

  async #commit(copies: readonly Packed[], record: LinkRecord, ifRevision: number): Promise<void> {
    const { name, signal } = this.#settings
    // Put the link's record first in the transaction. If the record's revision has changed and a copied message is also
    // refused, the cluster then reports the revision conflict.
    const messages = [storeWrite(LINKS_STORE, 'set', name, defined(record), { ifRevision }), ...copies]
    await this.#destination.session.publisher.transact(
      contentOf(messages, [], () => {}),
      { signal },
      undefined,
    )
    this.#batchMax = Math.min(2 * this.#batchMax, BATCH_MESSAGES_MAX)
    this.#heartbeatDueMs = this.#context.clock.now() + LINK_HEARTBEAT_MS
    this.#stoppedMs = PAUSE_MS
    this.#warning = undefined
  }

  /** Records why the link has stopped, and waits for an operator's change or for the next attempt. */
  async #stop({ value, revision }: Entry, error: unknown): Promise<void> {
    const cause = isRefusal(error) ? new Stop('setup', error.message) : error
    if (!(cause instanceof Stop)) throw error
    const stop = await withResumeOffsets(cause, value, this.#source).catch(() => cause)
    this.#before = undefined
    this.#warn('a link has stopped', stop.message)
    const behindSinceMs = value.behindSinceMs ?? this.#context.clock.wallMs()
    const record = { ...value, behindSinceMs, ...stop.changes }
    if (stop.message !== value.problem?.message || record.lag !== value.lag) {
      revision = await this.#records.set(this.#settings.name, record, revision).catch((failure: MeshError) => {
        // If a quota has stopped the link, it may also refuse this write. The link's record then lacks the reason.
        if (failure.code !== 'LimitExceeded') throw failure
        return revision
      })
    }
    await this.#changesWithin(revision, this.#stoppedMs)
    this.#stoppedMs = Math.min(2 * this.#stoppedMs, STOPPED_MS_MAX)
  }

  /** Records a temporary error if the destination can be reached, so that operators see why the link is stalled. */
  async #reportOutage(error: MeshError): Promise<void> {
    const nowMs = this.#context.clock.now()
    if (nowMs < this.#outageReportDueMs) return
    this.#outageReportDueMs = nowMs + OUTAGE_REPORT_MS
    const { name } = this.#settings
    const message = error.message.slice(0, OUTAGE_CHARACTERS_MAX)
    try {
      const entry = await this.#records.get(name)
      if (entry === undefined) return
      const { value, revision, timestamp } = entry
      if (value.isRemoved || value.problem || value.outage?.message === message) return
      const sinceMs = value.outage?.sinceMs ?? timestamp.getTime()
      await this.#records.set(name, { ...value, outage: { message, sinceMs } }, revision)
    } catch (failure) {
      // Ignore a MeshError here, since the runner's next iteration handles errors of the destination.
      if (!(failure instanceof MeshError)) throw failure
    }
  }

  async #changesWithin(revision: number, ms: number): Promise<boolean> {
    for (let leftMs = ms; leftMs > 0; leftMs -= PAUSE_MS) {
      await sleep(this.#context.clock, PAUSE_MS, this.#settings.signal)
      if ((await this.#records.get(this.#settings.name))?.revision !== revision) return true
    }
    return false
  }

  #warn(what: string, problem: string): void {
    if (problem !== this.#warning) this.#context.logger.warn(what, { link: this.#settings.name, problem })
    this.#warning = problem
  }
}

function offsetsAfterBatch(page: StreamPage, batch: readonly StoredMessage[]): number[] {
  const offsets = [...page.offsets]
  for (const { partition, offset } of batch) offsets[partition] = offset + 1
  return offsets
}
