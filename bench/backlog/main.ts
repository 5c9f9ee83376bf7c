/**
 * Measures the queue machine alone with a long backlog of each kind of message:
 *
 *     npm run bench -- backlog [memory|rates|queries] [MESSAGES] [KIND]
 *
 * `KIND` is a regular expression that selects among the names in kinds.ts.
 */
import { CheckpointReader, Machine } from '../../node/machine/index.ts'
import { limits } from '../../wire/limits.ts'
import { FRAME_MESSAGES } from '../machine-driver.ts'
import { consumeAll, emptyQueue, fill, HOUR_MS, idOf, type Kind, kinds } from './kinds.ts'
import { liveMemory, Turns } from './meters.ts'

type Row = Record<string, number | string>

/** How often the live heap is measured while a checkpoint is written or restored. */
const SAMPLES = 4

/** The bytes of one message, and the peaks of the live heap, also for each message. */
async function memory(kind: Kind, messages: number): Promise<Row> {
  const driver = emptyQueue(kind)
  const empty = await liveMemory()
  fill(driver, kind, messages, new Turns())
  const full = await liveMemory()
  const chunks = [...driver.machine.checkpoint().chunks()]
  const isSampled = (chunk: number) => (chunks.length - 1 - chunk) % Math.ceil(chunks.length / SAMPLES) === 0

  const writing = driver.machine.checkpoint().chunks()
  let writingPeak = (await liveMemory()).heap
  for (let chunk = 0; !writing.next().done; chunk++) {
    if (isSampled(chunk)) writingPeak = Math.max(writingPeak, (await liveMemory()).heap)
  }

  const before = await liveMemory()
  const reader = new CheckpointReader()
  let restoringPeak = 0
  for (const [i, chunk] of chunks.entries()) {
    reader.push(chunk)
    if (isSampled(i)) restoringPeak = Math.max(restoringPeak, (await liveMemory()).heap)
  }
  const restored = new Machine()
  restored.restore(reader.finish())
  if (restored.stateHash() !== driver.machine.stateHash()) throw new Error('the restored state differs')
  return {
    'heap B': (full.heap - empty.heap) / messages,
    'outside the heap B': (full.buffers - empty.buffers) / messages,
    'heap during a checkpoint B': (writingPeak - empty.heap) / messages,
    'heap during a restore B': (restoringPeak - before.heap) / messages,
    'checkpoint B': chunks.reduce((sum, { length }) => sum + length, 0) / messages,
  }
}

/** The backlog is published, checkpointed, restored and consumed. */
async function rates(kind: Kind, messages: number): Promise<Row> {
  const driver = emptyQueue(kind)
  const { machine } = driver
  const [publishing, writing, restoring, consuming] = [new Turns(), new Turns(), new Turns(), new Turns()]
  const name = fill(driver, kind, messages, publishing)
  const chunks = writing.runSteps(machine.checkpointInSteps()).chunks()
  const reader = new CheckpointReader()
  for (let step = writing.run(() => chunks.next()); !step.done; step = writing.run(() => chunks.next())) {
    restoring.run(() => reader.push(step.value))
  }
  const queue = machine.queues.get(name)!
  const isHeld = queue.unsettled > 0
  for (let ms = 2 * HOUR_MS; queue.delayed > 0; ms = 1) consuming.run(() => driver.applyBytes(driver.advanceEntry(ms)))
  if (!isHeld && consumeAll(driver, name, consuming) !== messages) throw new Error('not all messages were consumed')
  return {
    'published/s': (messages / publishing.totalMs) * 1000,
    'checkpoint ms': writing.totalMs,
    'restore ms': restoring.totalMs,
    'consumed/s': isHeld ? '' : (messages / consuming.totalMs) * 1000,
    'longest turn ms': Math.max(...[publishing, writing, restoring, consuming].map(({ longestMs }) => longestMs)),
  }
}

/** The CPU time of each query and periodic task. For one that takes several turns, the longest is in parentheses. */
async function queries(kind: Kind, messages: number): Promise<Row> {
  const driver = emptyQueue(kind)
  const { machine } = driver
  const { queues } = machine
  const first = machine.appliedIndex + 1
  const name = fill(driver, kind, messages, new Turns())
  const { delayed, unsettled } = queues.get(name)!
  const state = delayed > 0 ? 'delayed' : unsettled > 0 ? 'in-flight' : 'ready'
  const wanted = new Map([[first + Math.floor(messages / (kind.perEntry ?? FRAME_MESSAGES) / 2), [0]]])
  const expectOne = ({ length }: readonly unknown[]) => {
    if (length !== 1) throw new Error(`${length} copies were found`)
  }
  const tasks: Record<string, (turns: Turns) => unknown> = {
    'get, status': (turns) => expectOne(turns.runSteps(queues.locate(name, wanted)!)),
    find: (turns) => expectOne(turns.runSteps(queues.find(wanted))),
    'by dedup id': (turns) => turns.runSteps(queues.withDedupId(name, idOf(7), {})!),
    peek: (turns) => turns.run(() => [queues.peek(name, 100), queues.inFlight(name, 100)]),
    list(turns) {
      const page = turns.runSteps(queues.list(name, state, undefined, 100)!)
      turns.runSteps(queues.list(name, state, page.at(-1)!.cursor, 100)!)
      turns.runSteps(queues.listNewest(name, undefined, 100, {})!)
    },
    statistics: (turns) => turns.run(() => [queues.stats(name), queues.get(name)!.oldest, queues.deadLetters(name)]),
    'search of the log': (turns) =>
      turns.run(() => [queues.nextEntries(name, first, false), queues.nextBackfilledEntries(first)]),
    'capture for a checkpoint': (turns) => turns.runSteps(machine.checkpointInSteps()),
    'state hash': (turns) => turns.runSteps(turns.runSteps(machine.snapshotForHash())),
    'change of perKey': (turns) =>
      turns.run(() =>
        driver.control({ type: 'configureQueue', queue: name, settings: { perKey: { concurrency: 2 } } }),
      ),
    purge: (turns) => turns.run(() => driver.control({ type: 'purgeQueue', queue: name })),
  }
  await liveMemory()
  return Object.fromEntries(
    Object.entries(tasks).map(([task, run]) => {
      const turns = new Turns()
      run(turns)
      const [total, longest] = [turns.totalMs, turns.longestMs].map((ms) => ms.toFixed(ms < 10 ? 1 : 0))
      return [task, turns.totalMs < 10 || total === longest ? total! : `${total} (${longest})`]
    }),
  )
}

const [table = 'memory', count = '1000000', selection = ''] = process.argv.slice(2)
const measure = new Map(Object.entries({ memory, rates, queries })).get(table)
const messages = Number(count)
if (measure === undefined) throw new Error('the first argument must be memory, rates or queries')
if (!Number.isInteger(messages / FRAME_MESSAGES) || messages < FRAME_MESSAGES || messages > limits.queueMessagesMax) {
  throw new Error(`the number of messages must be a multiple of ${FRAME_MESSAGES}, up to ${limits.queueMessagesMax}`)
}
const selected = Object.entries(kinds).filter(([name]) => new RegExp(selection).test(name))
for (const [i, [name, kind]] of selected.entries()) {
  // The first run compiles the code, and does not count.
  if (measure !== memory || i === 0) await measure(kind, 100 * FRAME_MESSAGES)
  const row = await measure(kind, messages)
  const names = Object.keys(row)
  if (i === 0) {
    console.log(
      `| ${messages.toLocaleString('en')} messages | ${names.join(' | ')} |\n|---|${'--:|'.repeat(names.length)}`,
    )
  }
  const format = { maximumSignificantDigits: 3, maximumFractionDigits: 1, roundingPriority: 'lessPrecision' } as const
  console.log(
    `| ${name} | ${Object.values(row)
      .map((value) => value.toLocaleString('en', format))
      .join(' | ')} |`,
  )
}
