/** Two machines apply the same entries in turns, one with a journal. The difference includes the writing of its files. */
import path from 'node:path'
import type { Machine } from '../../node/machine/index.ts'
import { formatFigure, formatRuns, median } from '../stats/figures.ts'
import { correlationIdOf, type MessageOf, newMachine, startJournal, Writer } from './replica.ts'

const WARM_UP_ROUNDS = 4
const headers = { traceparent: '00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01', tenant: 'a' }
const plain: MessageOf = () => ({})
const withId: MessageOf = (number) => ({ properties: { correlationId: correlationIdOf(number) } })

const loads: readonly (readonly [name: string, frameMessages: number, consumers: number, MessageOf])[] = [
  ['Frames of 250, no ids', 250, 1, plain],
  ['Frames of 250, no ids, four consumers', 250, 4, plain],
  ['Frames of 250, correlation ids', 250, 1, withId],
  [
    'Frames of 250, correlation ids after headers',
    250,
    1,
    (n) => ({ properties: { headers, ...withId(n).properties } }),
  ],
  ['Frames of 250, keys', 250, 1, (number) => ({ attributes: { key: `customer-${number % 1_000}` } })],
  ['Frames of one, no ids', 1, 1, plain],
  ['Frames of one, correlation ids', 1, 1, withId],
]

export async function compareMachines(directory: string, reps: number) {
  const rows = [['For a message on one node', 'The machine alone, ns', 'Added by the journal, ns', 'Disk, bytes']]
  for (const [row, [name, frameMessages, consumers, messageOf]] of loads.entries()) {
    const entries: Uint8Array[] = []
    const writer = new Writer(newMachine(), consumers, (entry) => entries.push(entry))
    const [on, off] = [newMachine(), newMachine()]
    const journal = startJournal(on, path.join(directory, `${row}`), 2 ** 30)
    const messages = frameMessages === 1 ? 20_000 : 100_000
    const nanosecondsOf = async (machine: Machine) => {
      const start = process.cpuUsage()
      for (const entry of entries) machine.apply(machine.appliedIndex + 1, 1, entry)
      await journal.flushed()
      const { user, system } = process.cpuUsage(start)
      return (1_000 * (user + system)) / messages
    }
    const [alone, added]: [number[], number[]] = [[], []]
    for (let round = -WARM_UP_ROUNDS; round < reps; round++) {
      for (let sent = 0; sent < messages; sent += frameMessages) writer.publish(frameMessages, messageOf)
      const times = new Map<Machine, number>()
      for (const machine of round % 2 === 0 ? [on, off] : [off, on]) times.set(machine, await nanosecondsOf(machine))
      entries.length = 0
      if (round < 0) continue
      alone.push(times.get(off)!)
      added.push(times.get(on)! - times.get(off)!)
    }
    journal.endBlock()
    await journal.stop()
    const bytes = journal.metrics!.bytes / writer.published
    rows.push([name, formatFigure(median(alone)), formatRuns(added), formatFigure(bytes)])
  }
  return { rows, isMet: true }
}
