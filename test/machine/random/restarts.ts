/**
 * Random logs with what happens to nodes meanwhile: upgrades of the machine version, checkpoints, and restarts from
 * them.
 */

import { CheckpointReader, type Effect, Machine } from '../../../node/machine/index.ts'
import { FIRST_MACHINE_VERSION, MACHINE_VERSION } from '../../../wire/machine-version.ts'
import { expectEqual } from '../../support/equal.ts'
import { fc } from '../../support/property.ts'
import { brokenInvariants } from '../invariants/invariants.ts'
import type { Applied, Upgrade } from '../support/beside-model.ts'
import { bytesOf, hexOf } from '../support/checkpoints.ts'
import { consumerGroupsOf } from '../support/consumer-groups.ts'
import { readAll } from '../support/streams.ts'
import { Chooser } from './draws.ts'
import { randomLog } from './log.ts'

export const ALL_VERSIONS = Array.from(
  { length: MACHINE_VERSION - FIRST_MACHINE_VERSION + 1 },
  (_, i) => FIRST_MACHINE_VERSION + i,
)

/** A cluster begins with any version, mostly the newest one. It may be upgraded to each later one, at any entry. */
function upgradesOf(seed: number): Upgrade[] {
  const random = new Chooser(seed)
  const first = random.oneOf(...ALL_VERSIONS, MACHINE_VERSION)
  const upgrades = [{ at: 1, version: first }]
  for (const version of ALL_VERSIONS) {
    if (version > first && random.chance(0.6))
      upgrades.push({ at: upgrades.at(-1)!.at + 1 + random.below(60), version })
  }
  return upgrades
}

export const logAndUpgrades = fc.record({ log: randomLog, upgrades: fc.noShrink(fc.noBias(fc.nat())).map(upgradesOf) })

/** Applies entry number `i` of the log, from 0 on, by the rules of its time. */
export function applyOne({ entries, versions }: Applied, machine: Machine, i: number): Effect[] {
  machine.raise(versions[i]!)
  return machine.apply(i + 1, 1, entries[i]!)
}

/** A checkpoint that was read. */
export interface Restart {
  readonly chunks: readonly Uint8Array[]
  readonly sections: ReadonlySet<number>
  readonly version: number
}

/** Makes a machine from the checkpoint, and expects that it writes the same one. */
export function restart(chunks: readonly Uint8Array[]): Restart & { readonly machine: Machine } {
  const reader = new CheckpointReader()
  for (const chunk of chunks) reader.push(chunk)
  const machine = new Machine()
  machine.restore(reader.finish())
  expectEqual(machine.inspect(brokenInvariants), [])
  expectEqual(hexOf(bytesOf(machine.checkpoint())), hexOf(chunks))
  return { chunks, sections: reader.sections, version: machine.version, machine }
}

/** Before machine version 6 a restart may change this time, which only a metric uses. */
function withoutHeldTimes(effects: Effect[]): object[] {
  return effects.map((effect) => (effect.type === 'settled' ? { ...effect, heldMs: 0 } : effect))
}

/**
 * Applies the log to a machine that runs all the time, and to one that restarts from its own checkpoint again and
 * again. Expects no difference between them. The first one encodes each checkpoint only at the next restart, as a node
 * does while it applies further entries.
 */
export function applyWithRestarts(applied: Applied, random: Chooser, hasTransactions = false): Restart[] {
  const steady = new Machine()
  let restarted = new Machine()
  const restarts: Restart[] = []
  let encodeLate = () => {}
  for (const [i, effects] of applied.effects.entries()) {
    expectEqual(applyOne(applied, steady, i), effects)
    const comparable = applied.versions[i]! >= 6 ? (all: Effect[]) => all : withoutHeldTimes
    expectEqual(comparable(applyOne(applied, restarted, i)), comparable(effects))
    expectEqual(restarted.nextTimerMs(), steady.nextTimerMs())
    // The count decides what a full entry leaves undone, so it must not depend on a restart.
    if (steady.version >= 5) expectEqual(restarted.lastWork, steady.lastWork)
    if (!random.chance(0.1)) continue
    encodeLate()
    const { machine, ...read } = restart(bytesOf(restarted.checkpoint()))
    const snapshot = steady.checkpoint()
    encodeLate = () => expectEqual(hexOf(bytesOf(snapshot)), hexOf(read.chunks))
    restarted = machine
    restarts.push(read)
    expectEqual(outsideOf(restarted), outsideOf(steady))
    // From version 4 on the hash is that of the checkpoint.
    if (steady.version < 4) expectEqual(restarted.stateHash(), steady.stateHash())
  }
  encodeLate()
  expectEqual([steady.stateHash(), restarted.stateHash()], Array(2).fill(applied.machine.stateHash()))
  if (restarted.streams.count > 0) expectStreamsInBackup(restarted, hasTransactions)
  return restarts
}

/** Makes the machine leave its cluster. Its streams keep their messages, and reject the readers of that cluster. */
function expectStreamsInBackup(machine: Machine, hasTransactions: boolean): void {
  const contentsOf = (each: Machine) =>
    each.streams.allInfo().map(({ identity: _, ...info }) => [info, readAll(each, info.stream)])
  const [before, contents] = [machine.streams.allInfo(), contentsOf(machine)]
  const committed = consumerGroupsOf(machine).map(({ offsets }) => ['empty', offsets])
  const hasPendingPolicies = machine.inspect(({ policies }) => policies.pending.size > 0)
  machine.leaveCluster(2 ** 31, 'former')
  const { machine: restored } = restart(bytesOf(machine.checkpoint()))
  // Open transactions are aborted, which adds markers and lets readers go on. Pending policies may take effect.
  expectEqual(contentsOf(restored), hasTransactions || hasPendingPolicies ? contentsOf(machine) : contents)
  expectEqual(
    restored.streams.allInfo().flatMap(({ partitions }) => partitions.flatMap(({ stable }) => stable ?? [])),
    [],
  )
  expectEqual(
    consumerGroupsOf(restored).map(({ state, offsets }) => [state, offsets]),
    committed,
  )
  for (const { stream, identity } of before) {
    expectEqual(restored.streams.planRead(stream, { identity, offsets: [], waitMs: 0 }, 1, 1), undefined)
  }
}

/** The results of the queries that nodes make. Much of this is not stored in a checkpoint, but derived from it. */
function outsideOf(machine: Machine): unknown[] {
  return [
    machine.nextTimerMs(),
    machine.nextScheduleMs(),
    machine.totals,
    machine.schedules.all(),
    machine.streams.allInfo().map((info) => [info, readAll(machine, info.stream)]),
    [...machine.sessions.boots()],
    ['x.y', 'w'].map((topic) => machine.sessions.listeners(topic)),
    machine.queues.names().map((name) => machine.queues.stats(name)),
    machine.queues.names().map((name) => machine.queues.jobs(name)?.latest(Infinity)),
    machine.queues.resultTotals,
    consumerGroupsOf(machine),
  ]
}
