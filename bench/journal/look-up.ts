/** Fills a journal, and measures how long look-ups take and how long they block the event loop at a time. */
import path from 'node:path'
import type { Sought } from '../../node/journal/findings.ts'
import { formatFigure } from '../stats/figures.ts'
import { correlationIdOf, newMachine, startJournal, Writer } from './replica.ts'

const TURN_MS_MAX = 50
const everything = { seesCopy: () => true, seesStream: () => true, seesUnrouted: true, seesUsers: true }
const nothing = { ...everything, seesCopy: () => false }

export async function measureLookUps(directory: string, bytesMax: number) {
  const machine = newMachine()
  const journal = startJournal(machine, path.join(directory, 'journal'), bytesMax)
  const writer = new Writer(machine, 1)
  // Every other message has the same correlation id. Single messages make the most events, and batches the most ids.
  const messageOf = (number: number) => ({
    properties: { correlationId: number % 2 ? 'common' : correlationIdOf(number) },
  })
  writer.publish(1, messageOf)
  const first = { session: writer.session, sequence: writer.lastSequence }
  while (journal.metrics!.bytes < 0.98 * bytesMax - 2 ** 20) {
    for (let i = 0; i < 4_000; i++) writer.publish(1, messageOf)
    for (let i = 0; i < 100; i++) writer.publish(250, messageOf)
    await journal.flushed()
  }
  const lookUps: readonly (readonly [string, Sought, typeof everything])[] = [
    ['A text that no message has', { text: 'none' }, everything],
    ['The newest correlation id', { text: correlationIdOf(writer.published - 1) }, everything],
    ['The oldest correlation id', { text: correlationIdOf(0) }, everything],
    ['The oldest message id', { id: first }, everything],
    ['The id of half of all messages', { text: 'common' }, everything],
    ['The same, for a user who may see none', { text: 'common' }, nothing],
  ]
  const size = `${formatFigure(writer.published)} messages in ${formatFigure(journal.metrics!.bytes / 2 ** 20)} MiB`
  const rows = [[`A look-up among ${size}`, 'Found', 'Time, ms', 'Longest turn, ms']]
  let isMet = true
  for (const [name, sought, viewer] of lookUps) {
    const [startMs, stopWatching] = [performance.now(), watchTurns()]
    const { messages } = await journal.lookUp(sought, viewer)
    const turnMs = stopWatching()
    rows.push([name, `${messages.length}`, formatFigure(performance.now() - startMs), formatFigure(turnMs)])
    isMet &&= turnMs <= TURN_MS_MAX
  }
  await journal.stop()
  return { rows, isMet }
}

/**
 * Returns a function that stops, and returns the longest turn of the event loop. A turn counts with the CPU time of the
 * process or with the elapsed time, whichever is less.
 */
function watchTurns(): () => number {
  let [longestMs, lastMs, lastCpu] = [0, performance.now(), process.cpuUsage()]
  const note = () => {
    const { user, system } = process.cpuUsage(lastCpu)
    longestMs = Math.max(longestMs, Math.min(performance.now() - lastMs, (user + system) / 1_000))
    lastMs = performance.now()
    lastCpu = process.cpuUsage()
  }
  const timer = setInterval(note, 1)
  return () => {
    clearInterval(timer)
    note()
    return longestMs
  }
}
