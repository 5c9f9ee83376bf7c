/** The new limits that a protected queue or stream refuses, in the reference model. */
import { countedIn } from './capacity.ts'
import { retentionWithPolicies } from './policies.ts'
import { isProtected } from './protection.ts'
import type { ModelQueue, ModelState, ModelStream } from './state.ts'

const DAY_MS = 86_400_000

/** Whether giving `holder` these fields would lower a limit below what a protected queue or stream holds. */
export function wouldDelete<Holder extends object>(
  model: ModelState,
  holder: Holder,
  fields: Partial<Holder>,
): boolean {
  if (model.machineVersion < 10) return false
  const guarded = [
    ...model.queues.filter((queue) => isProtected(model, queue) && model.messages.some((each) => each.queue === queue)),
    ...model.streams.filter((stream) => isProtectedStream(model, stream)),
  ]
  const before = guarded.map((each) => limitsOf(model, each))
  const former = Object.fromEntries(Object.keys(fields).map((name) => [name, holder[name as keyof Holder]]))
  Object.assign(holder, fields)
  const after = guarded.map((each) => limitsOf(model, each))
  Object.assign(holder, former)
  return guarded.some((each, i) =>
    contentsOf(model, each).some((held) => after[i]!.some((limit, j) => limit < before[i]![j]! && limit < held[j]!)),
  )
}

export function isProtectedStream(model: ModelState, stream: ModelStream): boolean {
  const groups = model.queues.filter(({ group }) => group?.stream === stream)
  return [{ name: stream.name }, ...groups].some((each) => isProtected(model, each))
}

/** The age, the count and the bytes. */
function limitsOf(model: ModelState, target: ModelQueue | ModelStream): number[] {
  if (!('settings' in target)) {
    const { ageMs, count, bytes } = retentionWithPolicies(model, target)
    return [ageMs, count, bytes].map((each) => each ?? Infinity)
  }
  const drops = model.settingOf(target, 'overflow') === 'drop-oldest' && target.group === undefined
  return (['ttlMs', 'maxLength', 'maxBytes'] as const).map((name) =>
    name === 'ttlMs' || drops ? (model.settingOf(target, name) ?? Infinity) : Infinity,
  )
}

function contentsOf(model: ModelState, target: ModelQueue | ModelStream): number[][] {
  const held = (messages: readonly { bytes: number }[], sinceMs = model.timeMs) => [
    DAY_MS + model.timeMs - sinceMs,
    messages.length,
    messages.reduce((sum, { bytes }) => sum + bytes, 0),
  ]
  if ('settings' in target) return [held(countedIn(model, target), target.ttlSinceMs)]
  return target.partitions.flatMap(({ messages, first }) =>
    first < messages.length ? [held(messages.slice(first), messages[first]!.timeMs)] : [],
  )
}
