/** Decides whether a queue or stream can be deleted while the setting `deadLetter` of other queues names it. */
import { DEAD_LETTERS } from '../../../wire/model/names.ts'
import { RELEASED_SOURCES_MAX } from '../base/constants.ts'
import type { Value } from '../entry/msgpack-reader.ts'
import { denyAuthor } from '../routing/dead-letter-permissions.ts'
import type { Rejection } from '../state/outcomes.ts'
import { countProtocolWork } from '../state/protocol-settings.ts'
import { Queue, type State, type Stream } from '../state/state.ts'
import { changeSettings, isWanted } from './queues.ts'

/** The most queues and overrides that the error for a refused deletion lists by name. */
const NAMED_MAX = 3

/**
 * Parses the field `sources` of `deleteQueue`: the queues that are to stop dead-lettering to the deleted queue. Counts
 * their number toward the entry's work. Returns undefined if the field is invalid.
 */
export function sourceNames(state: State, sources: Value): readonly string[] | undefined {
  if (sources === undefined || !state.rules.releasesDeadLetterSources) return []
  if (!Array.isArray(sources) || sources.length > RELEASED_SOURCES_MAX) return undefined
  state.workUnits += sources.length
  return sources.every((name) => typeof name === 'string') ? sources : undefined
}

/** The queues in `released` do not prevent the deletion, since they will stop dead-lettering to the target. */
export function deletionRejection(
  state: State,
  target: Queue | Stream,
  released: readonly Queue[] = [],
): Rejection | undefined {
  const { name } = target
  const isQueue = target instanceof Queue
  if (!(isQueue ? state.rules.countsFailures : state.rules.deadLettersReachStreams)) return undefined
  if (isQueue && name === DEAD_LETTERS)
    return precondition(`the queue '${name}' belongs to the cluster and cannot be deleted`)
  if (!isWanted(state, { name, deadLetterOf: target.deadLetterOf - released.length })) return undefined
  const subject = `the ${isQueue ? 'queue' : 'stream'} '${name}' gets the dead letters of`
  if (!state.rules.checksEveryPath)
    return precondition(`${subject} ${isQueue ? 'others,' : 'queues'} whose deadLetter names it`)
  const gone = new Set(released)
  const queues = sourcesOf(state, target).filter((each) => !gone.has(each) && !denyAuthor(state, each))
  const overrides = [...state.overrides].filter(
    ({ pattern, settings }) => settings.deadLetter === name && pattern !== name,
  )
  state.workUnits += state.overrides.size
  const users = [
    ...queues.map((each) => `the queue '${each.name}'`).sort(),
    ...overrides.map(({ pattern }) => `the override for '${pattern}'`),
  ]
  if (users.length === 0) return undefined
  const more = users.length > NAMED_MAX ? ` and ${users.length - NAMED_MAX} more` : ''
  return precondition(`${subject} others, whose deadLetter names it: ${users.slice(0, NAMED_MAX).join(', ')}${more}`)
}

/**
 * Call it before `target` is deleted. It unsets each `deadLetter` setting that names `target` but is not in effect,
 * because the user who set it lacks the permission. The affected queues already use the default dead-letter queue.
 */
export function releaseRefusedSources(state: State, target: Queue | Stream): void {
  if (!state.rules.checksEveryPath) return
  for (const source of sourcesOf(state, target).filter((each) => denyAuthor(state, each))) {
    countProtocolWork(state, source.settings.protocol)
    const { deadLetter: _, ...others } = source.settings
    changeSettings(state, source, others)
    source.deadLetterAuthor = ''
  }
}

function precondition(message: string): Rejection {
  return { code: 'Precondition', message }
}

function sourcesOf(state: State, target: Queue | Stream): Queue[] {
  const sources = [...(state.deadLetterSources.get(target.name) ?? [])].filter((each) => each !== target)
  state.workUnits += sources.length
  return sources
}
