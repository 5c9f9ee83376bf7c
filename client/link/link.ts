/** `runLink` and `resetLink`, which need both clusters. Calls that need only the destination are in `client.admin`. */
import { MeshError } from '../../wire/errors.ts'
import { LINKS_STORE } from '../../wire/model/links/link.ts'
import { checkStreamName, checkText } from '../../wire/model/name-checks.ts'
import { LinkRecords } from '../admin/links.ts'
import { integer } from '../base/option-values.ts'
import { rejectUnknown } from '../base/options.ts'
import { Client } from '../client.ts'
import { type ReadFrom, type Start, startOf } from '../stream/read-options.ts'
import { destinationOf, distance, LinkEnd, type LinkPosition } from './link-end.ts'
import { uncheckedFrom } from './other-links.ts'
import { LinkRunner } from './runner.ts'

const HOPS_MAX = 255

/** Options of `runLink`. */
export interface LinkOptions {
  /** The name under which the destination keeps the link's position. */
  readonly name: string
  /** A client of the source cluster. */
  readonly from: Client
  /** The stream to copy. */
  readonly stream: string
  /** A client of the destination cluster. */
  readonly to: Client
  /** The stream that gets the copies. It must exist. Default: the same name as `stream`. */
  readonly into?: string | undefined
  /** Where a new link begins. An existing link continues at its position. Default `'first'`. */
  readonly start?: ReadFrom | undefined
  /**
   * Messages that have crossed this many links are not copied, except back to an origin that has lost them. Use 1 if
   * every cluster links to every other. Default 255.
   */
  readonly maxHops?: number | undefined
  /** Ends the runner without an error. */
  readonly signal?: AbortSignal | undefined
}

/** Options of `resetLink`. */
export interface ResetLinkOptions extends Pick<LinkOptions, 'name' | 'from' | 'to'> {
  /** Where the link continues. `'new'` is the end of the source at the time of the call. */
  readonly start: ReadFrom
  /** Aborts the call with `Aborted`. */
  readonly signal?: AbortSignal | undefined
}

/**
 * Copies a stream into a stream of another cluster, each message once and in the order of its partition. Several
 * runners of one link are safe. A runner waits through outages, and while its link is stopped (see `admin.links`).
 *
 * Resolves when the signal is aborted or the link is removed. Rejects with `Closed` when a client is closed, with
 * `NotFound` or `Forbidden` if it cannot create the link, and with `Precondition` if the link has other streams, if
 * the destination of a new link already has messages that the link would copy, or if a restore has removed a link that
 * began at `'new'`.
 */
export async function runLink(options: LinkOptions): Promise<void> {
  checkOptions('runLink', options, ['stream', 'into', 'maxHops'])
  const { name, from, stream, to, into = stream, signal } = options
  for (const each of [stream, into]) checkStreamName(each)
  const [start, maxHops] = [
    linkStartOf(options.start ?? 'first'),
    integer('maxHops', options.maxHops, HOPS_MAX, HOPS_MAX),
  ]
  try {
    await new LinkRunner({ name, from, stream, to, into, start, maxHops, signal }).run()
  } catch (error) {
    if (!signal?.aborted) throw error
  }
}

/**
 * Gives a link a new position in its source, whether or not a runner is running. Messages after that position are
 * copied even if the link has copied them from the same source before. The link also accepts streams that were created again. Rejects with
 * `NotFound` if there is no such link.
 */
export async function resetLink(options: ResetLinkOptions): Promise<void> {
  checkOptions('resetLink', options, [])
  const { name, from, to, signal } = options
  const start = linkStartOf(options.start)
  let position: LinkPosition | undefined
  await new LinkRecords(to.store(LINKS_STORE), signal).change(name, async (record) => {
    const { version, stream, into, copied, filtered } = record
    // For a reset to `'new'`, query the source's end again on each retry after a write conflict. A runner may have
    // copied past the end that the previous attempt found.
    if (position === undefined || start.kind === 'new')
      position = await new LinkEnd('source', from, stream, signal).positionAt(start)
    const skipped =
      record.skipped + (record.source === position.source ? distance(record.offsets, position.offsets) : 0)
    const state = await new LinkEnd('destination', to, into, signal).state().catch((error: MeshError) => {
      if (error.code !== 'NotFound' && error.code !== 'Forbidden') throw error
    })
    // If the destination stream is missing or forbidden now, its id stays unset, and a runner records it later.
    const end = state && { destination: destinationOf(state), unchecked: uncheckedFrom(state) }
    const isRefill = record.source === position.source && (record.destination ?? end?.destination) !== end?.destination
    const refillsBelow = isRefill
      ? record.offsets.map((offset, i) => Math.max(offset, record.refillsBelow?.[i] ?? 0))
      : undefined
    const formerCoverage = (record.source !== position.source && record.coverage) || record.formerCoverage
    return {
      version,
      stream,
      into,
      copied,
      filtered,
      skipped,
      refillsBelow,
      formerCoverage,
      ...position,
      ...end,
    }
  })
}

function checkOptions(call: string, options: LinkOptions | ResetLinkOptions, more: readonly string[]): void {
  rejectUnknown(call, options, ['name', 'from', 'to', 'start', 'signal', ...more])
  checkText('name', options?.name)
  for (const end of ['from', 'to'] as const) {
    if (!((options[end] as unknown) instanceof Client))
      throw new MeshError('Validation', `${end} must be a client that this package has connected`)
  }
}

function linkStartOf(start: ReadFrom): Start {
  try {
    return startOf(start)
  } catch (error) {
    throw new MeshError('Validation', (error as Error).message.replace(/^from/, 'start'))
  }
}
