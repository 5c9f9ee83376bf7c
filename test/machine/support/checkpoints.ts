/**
 * What the tests of checkpoints need: the bytes of one, a machine made from them, and a world whose machine is restored
 * all the time.
 */

import { isDeepStrictEqual } from 'node:util'
import { expect } from 'vitest'
import { CheckpointReader, type Effect, Machine, type MachineCheckpoint } from '../../../node/machine/index.ts'
import { hasAllRuns } from '../../support/property.ts'
import { brokenInvariants } from '../invariants/invariants.ts'
import { World } from './world.ts'

export function bytesOf(checkpoint: MachineCheckpoint): Uint8Array[] {
  return [...checkpoint.chunks()]
}

export function restoredFrom(chunks: Iterable<Uint8Array>): Machine {
  const reader = new CheckpointReader()
  for (const chunk of chunks) reader.push(chunk)
  const machine = new Machine()
  machine.restore(reader.finish())
  return machine
}

/** As one text, so that a difference is found fast and shown short. */
export function hexOf(chunks: Iterable<Uint8Array>): string {
  return [...chunks].map((chunk) => Buffer.from(chunk).toString('hex')).join(' ')
}

/** To restore a state with a larger checkpoint takes tenths of a second. */
const LARGE_BYTES = 64 * 1024

/**
 * A world with a twin that is restored from a checkpoint of its machine after each entry, and must do the same with the
 * next one. Outside the full check, a large state is restored only while an entry has left work for the next one.
 */
export class MirroredWorld extends World {
  #twin = new Machine()
  #isLarge = false

  raise(version: number): void {
    for (const machine of [this.machine, this.#twin]) machine.raise(version)
  }

  override applyBytes(entry: Uint8Array): Effect[] {
    const effects = super.applyBytes(entry)
    const { machine } = this
    // A diff of thousands of effects is unreadable and takes minutes, so only equality is checked.
    expect(isDeepStrictEqual(this.#twin.apply(this.entries.length, 1, entry), effects)).toBe(true)
    expect(this.#twin.nextTimerMs()).toBe(machine.nextTimerMs())
    const hasWorkLeft = (machine.nextTimerMs() ?? Number.POSITIVE_INFINITY) <= machine.timeMs
    if (this.#isLarge && !hasWorkLeft && !hasAllRuns) return effects
    expect(machine.inspect(brokenInvariants)).toEqual([])
    const chunks = bytesOf(machine.checkpoint())
    this.#isLarge = chunks.reduce((bytes, { length }) => bytes + length, 0) > LARGE_BYTES
    const hasSameCheckpoint = (other: Machine) => isDeepStrictEqual(bytesOf(other.checkpoint()), chunks)
    // From version 4 on the hash is that of the checkpoint.
    if (machine.version < 4) expect(this.#twin.stateHash()).toBe(machine.stateHash())
    else expect(hasSameCheckpoint(this.#twin)).toBe(true)
    this.#twin = restoredFrom(chunks)
    expect(hasSameCheckpoint(this.#twin)).toBe(true)
    return effects
  }
}
