/**
 * Applies commands to a copy of the definitions (definitions-copy.ts). An import uses it to learn whether the cluster
 * would reject a part, before it changes anything. The real command handlers run, so no rule is written twice.
 *
 * The generators yield after each copied object, so that the caller can limit their time and memory.
 */

import { LOG_HEADER_BYTES, viewOf } from '../../wire/frame.ts'
import { isRemoval } from '../../wire/frames/control.ts'
import { streamDenial } from '../../wire/model/permissions/decisions.ts'
import { prefixOf } from '../../wire/model/virtual-host.ts'
import { settingText } from './base/setting-text.ts'
import { clientOf, inUseText, sourceText } from './commands/deletion/in-use.ts'
import { strictQueueRejection, strictStreamRejection } from './commands/deletion/strict-deletion.ts'
import { applyIfAllowed } from './commands/permissions.ts'
import { invalid, precondition } from './commands/result.ts'
import { commandOf } from './commands/table.ts'
import { DefinitionsCopy } from './definitions-copy.ts'
import { type Fields, readFields } from './entry/msgpack-reader.ts'
import { may } from './routing/authorize.ts'
import { forwardingOf, type Source, SourceIndex, sourcesOf, type Target } from './routing/sources.ts'
import { ApplyContext } from './state/apply-context.ts'
import type { Rejection } from './state/outcomes.ts'
import { Queue, Session, type State, type Stream } from './state/state.ts'

/** An estimate of the heap that the fields of an applied command keep, for each byte of the command. */
const HEAP_PER_COMMAND_BYTE = 4

export class DryRun {
  readonly #definitions: DefinitionsCopy
  readonly #copy: State
  readonly #live: State
  readonly #session: Session
  /** The sources that led to a pruned object, each with its route at that time. */
  readonly #sources = new Map<Source, { readonly route: string; readonly problem: string }>()
  /** The names of the pruned streams, by their ids in the live state. */
  readonly prunedStreams = new Map<number, string>()

  /** The live queues by where their dead letters go. The first pruned object builds it. */
  #liveIndex: SourceIndex | undefined
  /** Likewise for the sources in the copy, whose routes the commands may have changed. */
  #copyIndex: SourceIndex | undefined
  #commandBytes = 0

  private constructor(live: State, own: Session) {
    const { id, name, user, isTrusted } = own
    const stranger = new Session(0, '', 0, 0, 0)
    this.#live = live
    this.#session = Object.assign(new Session(id, name, 0, 0, 0, user), { isTrusted })
    this.#definitions = new DefinitionsCopy(live, (owner) => (owner === own ? this.#session : stranger))
    this.#copy = this.#definitions.state
  }

  /** An estimate of the heap that the dry run takes now. */
  get bytes(): number {
    return this.#definitions.bytes + HEAP_PER_COMMAND_BYTE * this.#commandBytes
  }

  static *of(live: State, session: Session): Generator<undefined, DryRun> {
    const run = new DryRun(live, session)
    yield* run.#definitions.copyTables()
    // The checks of permissions search for the streams that the user is denied.
    const user = live.users.get(session.user)
    const streams = user === undefined ? [] : [...live.streams.values()]
    yield* run.#definitions.include(streams.filter(({ name }) => streamDenial(user!, 'read', name)))
    return run
  }

  /** Applies a MessagePack-encoded command. Returns why the cluster would reject it. */
  *apply(command: Uint8Array): Generator<undefined, Rejection | undefined> {
    // `readFields` skips a frame header, which this bare command lacks. The negative start offset makes up for that.
    const fields = readFields(command, viewOf(command), -LOG_HEADER_BYTES, LOG_HEADER_BYTES + command.length)
    const context = new ApplyContext(this.#copy, ++this.#copy.appliedIndex)
    context.frame = 0
    const row = commandOf(this.#copy, fields?.type)
    if (fields === undefined || !row?.dryRun) return invalid('no such command in a dry run')
    yield* this.#definitions.include(this.#searchedBy(fields))
    if (!isRemoval(fields.type as string)) this.#commandBytes += command.length
    if (!isDeletion(fields)) this.#copyIndex = undefined
    else if ((fields.strict ?? fields.ifUnused) === true) yield* this.#recordSources(fields)
    const result = applyIfAllowed(row, context, this.#session, fields)
    if (result === undefined || !('code' in result)) return this.#useRejection(fields)
    return result.code === 'NotFound' && isRemoval(fields.type as string) ? undefined : result
  }

  /** The live objects that the command does not name, but finds by a search. The copy must have them for that. */
  #searchedBy(fields: Fields): (Queue | Stream)[] {
    const { type, virtualHost } = fields
    const live = this.#live
    if (type === 'overrideSettings') {
      const groups = [...live.groups.values()].map((group) => group.queue)
      return groups.filter(({ name }) => !may(live, this.#session, 'read', name))
    }
    if (type === 'addVirtualHost' && typeof virtualHost === 'string') {
      if (live.exchanges.virtualHosts.has(prefixOf(virtualHost))) return []
      const start = `${prefixOf(virtualHost)}.`
      return [...live.queues.values(), ...live.streams.values()].filter(
        (each) =>
          each.name.startsWith(start) ||
          (each instanceof Queue && settingText(each.settings.deadLetter).includes(start)),
      )
    }
    const target = isDeletion(fields) ? targetOf(live, fields) : undefined
    if (target === undefined) return []
    const deleted = [target, ...('groups' in target ? [...target.groups].map((group) => group.queue) : [])]
    return deleted.flatMap(({ name }) => [...(live.deadLetterSources.get(name) ?? [])])
  }

  /** The copy has neither messages nor consumers, so a strict deletion is also checked against the live state. */
  #useRejection({ type, strict, queue, stream }: Fields): Rejection | undefined {
    if (strict !== true || (type !== 'deleteQueue' && type !== 'deleteStream')) return undefined
    const live = this.#live
    const target = type === 'deleteQueue' ? live.queues.get(queue as string) : live.streams.get(stream as string)
    if (target === undefined) return undefined
    if (!(target instanceof Queue)) this.prunedStreams.set(target.id, target.name)
    const rejection = target instanceof Queue ? strictQueueRejection(live, target) : strictStreamRejection(live, target)
    const use = clientOf(live, target, { workUnits: 0 })
    return rejection ?? (use === undefined ? undefined : precondition(inUseText(target, use)))
  }

  *#recordSources(fields: Fields): Generator<undefined> {
    const [live, copy] = [this.#live, this.#copy]
    const [present, target] = [targetOf(live, fields), targetOf(copy, fields)]
    if (target === undefined) return
    this.#liveIndex ??= yield* SourceIndex.of(live, [...live.queues.values()])
    this.#copyIndex ??= yield* SourceIndex.of(copy, [...copy.queues.values(), ...copy.exchanges])
    const ofLive = (present === undefined ? [] : this.#liveIndex.candidatesFor(present)) as Queue[]
    yield* this.#definitions.include(ofLive)
    const copied = ofLive.flatMap(({ name }) => copy.queues.get(name) ?? [])
    const candidates = new Set([...copied, ...this.#copyIndex.candidatesFor(target)])
    for (const source of sourcesOf(copy, target, copy, [...candidates])) {
      const route = settingText(forwardingOf(copy, source))
      this.#sources.set(source, { route, problem: inUseText(target, sourceText(source)) })
    }
  }

  /** Call it after the last command. Names a pruned object whose source has neither been pruned nor redirected. */
  danglingRoute(): string | undefined {
    const copy = this.#copy
    for (const [source, { route, problem }] of this.#sources) {
      const remains = (source instanceof Queue ? copy.queues : copy.exchanges).get(source.name) === source
      if (remains && settingText(forwardingOf(copy, source)) === route) return problem
    }
    return undefined
  }
}

function isDeletion({ type }: Fields): boolean {
  return type === 'deleteQueue' || type === 'deleteStream' || type === 'deleteExchange'
}

function targetOf(
  { exchanges, queues, streams }: State,
  { type, queue, stream, exchange }: Fields,
): Target | undefined {
  const table = type === 'deleteExchange' ? exchanges : type === 'deleteQueue' ? queues : streams
  return table.get((queue ?? stream ?? exchange) as string)
}
