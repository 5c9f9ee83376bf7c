/** The bindings of streams to topics, and their limits. */

import { limits } from '../../../../wire/limits.ts'
import { patternProblem } from '../../../../wire/model/names.ts'
import { atLimit, clusterLimit } from '../../base/cluster-limits.ts'
import type { Value } from '../../entry/msgpack-reader.ts'
import { denySubscription } from '../../routing/authorize.ts'
import type { Rejection } from '../../state/outcomes.ts'
import { quotaRejection } from '../../state/quotas.ts'
import type { Session, State, Stream } from '../../state/state.ts'
import { recountStream } from '../../state/usage/streams.ts'
import { invalid, limitExceeded } from '../result.ts'

/** Returns the patterns that the stream is not bound to yet, or a rejection if it may not be bound to them. */
export function newBindings(
  state: State,
  session: Session,
  stream: Stream | undefined,
  patterns: Value,
): string[] | Rejection {
  const most = limits.bindingsPerStreamMax
  if (!Array.isArray(patterns) || patterns.length > most)
    return invalid(`bind must be a list of up to ${most} patterns`)
  state.workUnits += patterns.length
  for (const pattern of patterns) {
    const problem = problemOfPattern(pattern)
    const rejection = problem === undefined ? denySubscription(state, session, pattern, stream) : invalid(problem)
    if (rejection !== undefined) return rejection
  }
  const added = [...new Set<string>(patterns)].filter((pattern) => !stream?.bindings.has(pattern))
  if ((stream?.bindings.size ?? 0) + added.length > most) {
    return limitExceeded(`the stream would have more than ${most} bindings`)
  }
  const limit = clusterLimit(state, 'streamBindings')
  if (added.length === 0) return added
  if (state.streamBindings.size + added.length <= limit) {
    return quotaRejection(state, stream?.creator ?? session.user, 'streamBindings', added.length) ?? added
  }
  return atLimit(state, 'streamBindings', `all streams together would have more than ${limit} bindings`)
}

export function problemOfPattern(pattern: Value): string | undefined {
  return typeof pattern === 'string' ? patternProblem(pattern) : 'the pattern is not a string'
}

export function bindStream(state: State, stream: Stream, pattern: string): void {
  stream.bindings.set(pattern, state.rules.recordsBindingTimes ? state.wallMs : 0)
  state.streamBindings.add(pattern, stream)
  recountStream(state, stream)
  state.routes.clear()
}

export function unbindStream(state: State, stream: Stream, pattern: string): void {
  if (!stream.bindings.delete(pattern)) return
  state.streamBindings.remove(pattern, stream)
  recountStream(state, stream)
  state.routes.clear()
}
