/** Adds to the state of a random log what fills all sections of a checkpoint for Redis. */

import { Section } from '../../../node/machine/checkpoint/format/section.ts'
import { generateId } from '../../../node/machine/entry/entry.ts'
import { DEFAULT_RESIDENT_PREFIXES } from '../../../wire/model/management/keyspace.ts'
import type { Operation } from '../../../wire/redis/operations.ts'
import { opening } from '../kafka/producers/client.ts'
import { type Restart, restart } from '../random/restarts.ts'
import { bytesOf } from '../support/checkpoints.ts'
import { encodeFrameFor, entryOf } from '../support/frames.ts'
import { pipelineFrame } from './client.ts'
import { call, multi, piece, script } from './resident/commands.ts'

export const REDIS_SECTIONS = [
  ...[Section.lists, Section.streamIds, Section.deletedSpans],
  ...[Section.redisGroups, Section.readerConsumers, Section.pendingEntries],
  ...[Section.keyStates, Section.blockedPops, Section.keyCreations, Section.residentPrefixes],
  ...[Section.scriptAndConversionValues, Section.scripts, Section.conversions, Section.scriptDigest],
]

/** The checkpoint must be of version 5 or later. */
export function withRedis({ chunks }: Restart): Restart {
  const { machine } = restart(chunks)
  const index = machine.appliedIndex + 1
  const session = generateId(index, 0)
  const operations: Operation[] = [
    { type: 'push', name: 'pushed', end: 'left', count: 1 },
    { type: 'append', name: 'entries', count: 3, creates: true, id: '1-1' },
    { type: 'createGroup', name: 'entries', group: 'g', after: '0-0', creates: false },
    { type: 'take', name: 'entries', group: 'g', consumer: 'ann', max: 2, holds: true },
    { type: 'erase', name: 'entries', ids: ['1-2'] },
    { type: 'expire', name: 'entries', ttlMs: 60_000, when: [] },
  ]
  const resident = machine.version < 7 ? [] : [multi('SADD members a', 'EVAL return 0'), piece('pushed')]
  const sender = (sequence: number) => ({ session, epoch: session, sequence, seen: 0 })
  const frames = [opening(3), pipelineFrame(sender(1), [{ operations }, ...resident])]
  if (machine.version >= 7)
    frames.push(
      pipelineFrame(sender(5), [multi('ZADD tasks 1 a'), multi('ZPOPMIN tasks')]),
      { kind: 'control', ...sender(6), command: { type: 'setLimit', limit: 'redisKeys', value: 1 } },
      pipelineFrame(sender(7), [
        multi('HSET unacked a task', 'ZADD unacked_index 1 a'),
        multi('ZADD huey.schedule.app 1 a'),
        multi(script(call('ZPOPMIN huey.schedule.app'))),
      ]),
      { kind: 'control', ...sender(8), command: { type: 'setResidentPrefixes', prefixes: DEFAULT_RESIDENT_PREFIXES } },
    )
  // The pop comes last, since any later transaction of its session would end its wait.
  const pop: Operation = { type: 'pop', name: 'awaited', end: 'right', max: 1, waitMs: 60_000 }
  frames.push(pipelineFrame(sender(machine.version >= 7 ? 9 : 5), [{ operations: [pop] }]))
  machine.apply(
    index,
    1,
    entryOf(
      machine.timeMs,
      frames.map((frame) => encodeFrameFor(machine.version, index, frame)),
    ),
  )
  const { machine: _, ...read } = restart(bytesOf(machine.checkpoint()))
  return read
}
