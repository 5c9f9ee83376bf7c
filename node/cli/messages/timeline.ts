/** `meshmq timeline`: shows what has happened to the messages with an id, a correlation id, a dedup id or a key. */
import type { Command } from 'commander'
import type { TimelineMessage } from '../../../client/index.ts'
import { limitsOf, nothingFoundText, publishText, stepsOf } from '../../../client/timeline-text.ts'
import { addSessionOptions, type SessionOptions, withClient } from '../connect/connect.ts'
import { example, printJson, printLine } from '../io/output.ts'
import { tableLines } from '../io/table.ts'
import { escapeControls, oneLine } from '../io/terminal-text.ts'

const timeText = (at: Date) => at.toISOString()

export function addTimelineCommand(program: Command): void {
  const timeline = program
    .command('timeline')
    .description('show what has happened to a message or an order')
    .argument('<id>', 'message id, correlation id, dedup id or key')
    .option('--json', 'print a JSON object: messages, since, gaps, isTruncated, node')
    .addHelpText('after', example('meshmq timeline order-4711'))
  addSessionOptions(timeline).action(showTimeline)
}

async function showTimeline(text: string, { json, ...options }: SessionOptions & { readonly json?: boolean }) {
  const timeline = await withClient(options, (client) => client.timeline(text))
  if (json) return printJson(timeline)
  // Names and errors come from other programs, and must not pass for further events, also in a pipe.
  const rows = timeline.messages.flatMap(rowsOf).map((row) => row.map((cell) => escapeControls(oneLine(cell))))
  const [first, ...rest] = rows
  const lines = first === undefined ? [nothingFoundText(text, timeline)] : tableLines(first, rest)
  await printLine([...lines, ...limitsOf(timeline, timeText)].join('\n'))
}

function rowsOf(message: TimelineMessage): string[][] {
  const { id, timestamp, topic, streams, copies } = message
  const published = timestamp.toISOString()
  return [
    [published, topic, `${publishText(message)} as ${id}`],
    ...streams.map((stream) => [published, `  ${stream}`, 'stored in the stream']),
    ...copies.flatMap((copy) =>
      stepsOf(copy, timeText).map(({ at, text, error }) => [
        at?.toISOString() ?? '',
        `  ${copy.queue}`,
        error === undefined ? text : `${text}: ${error}`,
      ]),
    ),
    ...(streams.length + copies.length === 0 ? [['', '', 'routed to no queue']] : []),
  ]
}
