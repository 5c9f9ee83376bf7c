/** Records that a Redis key has come to exist, by whichever protocol (key-creations.ts). */

import { wideHashOf } from './key-creations.ts'
import type { Queue, State } from './state.ts'

export function recordCreation(state: State, name: string): void {
  if (state.rules.recordsKeyCreations) state.keyCreations.add(wideHashOf(name), state.appliedIndex)
}

/** Call it after `count` messages have become ready. As a Redis list, a queue exists only while it has such messages. */
export function recordIfFilled(state: State, { name, backlog, asKey, owner, group }: Queue, count: number): void {
  const isList = owner === undefined && group === undefined && asKey?.sharesName !== true
  if (isList && backlog.ready + backlog.possiblePoison <= count) recordCreation(state, name)
}
