/** `meshmq redis bullmq`, and the part of `meshmq queue ls` that shows BullMQ's queues. */
import type { Command } from 'commander'
import type { BullmqQueue, Client } from '../../../client/index.ts'
import { bullmqStates } from '../../../wire/frameworks/bullmq.ts'
import { STALLED_MS } from '../../../wire/model/management/problems.ts'
import { addSessionOptions, type SessionOptions, withClient } from '../connect/connect.ts'
import { nameMatches } from '../io/name-pattern.ts'
import { example, printJson, printLine, printTable } from '../io/output.ts'
import { escapeControls } from '../io/terminal-text.ts'

const PAGE = 500

export function addBullmqCommand(redis: Command): void {
  const command = redis
    .command('bullmq')
    .description("list BullMQ's queues, with their jobs by state and the reasons of failed jobs")
    .argument('[pattern]', "only queues with such names, as in 'bull:mail-*': * stands for any text")
    .option('--json', 'print a JSON array')
    .addHelpText('after', example('meshmq redis bullmq'))
  addSessionOptions(command).action(async (pattern: string | undefined, options: SessionOptions & { json?: true }) => {
    const queues = await withClient(options, (client) => readBullmqQueues(client, pattern))
    if (options.json) return printJson(queues)
    await (queues.length === 0 ? printLine('no queues of BullMQ') : printBullmqQueues(queues))
  })
}

export async function readBullmqQueues({ admin }: Client, pattern: string | undefined): Promise<BullmqQueue[]> {
  const all: BullmqQueue[] = []
  for (let offset = 0; ; offset += PAGE) {
    const { total, queues } = await admin.bullmqQueues({ offset, limit: PAGE })
    all.push(...queues.filter(({ queue }) => pattern === undefined || nameMatches(pattern, queue)))
    if (offset + PAGE >= total) return all
  }
}

export async function printBullmqQueues(queues: readonly BullmqQueue[]): Promise<void> {
  const rows = queues.map(({ queue, counts, paused, stalledMs = 0 }) => [
    escapeControls(queue),
    ...bullmqStates.map((state) => counts[state]),
    paused ? 'paused' : stalledMs >= STALLED_MS ? 'stalled' : '',
  ])
  const states = bullmqStates.map((state) => state.toUpperCase())
  await printTable(['BULLMQ', ...states, 'STATUS'], rows, states)
  const reasons = queues.flatMap(({ queue, failures = [] }) =>
    failures.map(({ reason, jobs, key = '-' }) =>
      [queue, String(jobs), key, reason].map((cell) => escapeControls(cell)),
    ),
  )
  if (reasons.length === 0) return
  await printLine('')
  await printTable(['FAILED-IN', 'JOBS', 'NEWEST', 'REASON'], reasons, ['NEWEST'])
}
