/** `meshmq find`: shows the queues that have a message, and the consumers that hold it. */
import type { Command } from 'commander'
import type { MessageCopy, MessageWhereabouts } from '../../../client/index.ts'
import { clientText } from '../../../client/timeline-text.ts'
import { MeshError } from '../../../wire/errors.ts'
import { addSessionOptions, type SessionOptions, withClient } from '../connect/connect.ts'
import { example, printJson, printLine, printTable } from '../io/output.ts'
import { oneLine } from '../io/terminal-text.ts'

const nowhere = {
  gone: 'no queue has the message any more: it was settled, expired or deleted, or no queue was bound to its topic; streams are not searched',
  unpublished: 'the cluster never got a message with this id',
  unknown:
    'no queue has the message; the cluster no longer knows whether there was one with this id; streams are not searched',
}

export function addFindCommand(program: Command): void {
  const find = program
    .command('find')
    .description('show which queues have a message, and which consumers hold it')
    .argument('<id>', 'id of the message, as publishers and consumers get it')
    .option('--json', 'print a JSON object: state, topic, timestamp, publisher, copies')
    .addHelpText('after', example('meshmq find qm2x9k4c-0-40960-17'))
  addSessionOptions(find).action(showMessage)
}

async function showMessage(id: string, { json, ...options }: SessionOptions & { readonly json?: boolean }) {
  const found = await withClient(options, (client) => client.find(id)).catch(pointToTimeline)
  if (json) return printJson(found)
  const { state, topic, timestamp, publisher, copies }: MessageWhereabouts = found
  const by = publisher === undefined ? '' : ` by ${oneLine(clientText(publisher))}`
  if (topic !== undefined) await printLine(`published on '${topic}' at ${timestamp!.toISOString()}${by}`)
  if (state === 'unpublished') return printLine(nowhere[state])
  if (state !== 'queued') return printLine(`${nowhere[state]}\n'meshmq timeline ${id}' shows what has happened to it`)
  const rows = copies.map((copy) => [
    copy.queue,
    copy.state,
    copy.attempt,
    copy.until?.toISOString() ?? '',
    about(copy),
  ])
  await printTable(['QUEUE', 'STATE', 'ATTEMPT', 'UNTIL', 'ABOUT'], rows, ['UNTIL'])
}

function pointToTimeline(error: unknown): never {
  if (!(error instanceof MeshError && error.code === 'Validation')) throw error
  throw new MeshError('Validation', `${error.message}; 'meshmq timeline' also takes a correlation id, dedup id or key`)
}

function about({ state, client, node, since, isDeadLetter, deadLetters }: MessageCopy): string {
  const details: string[] = []
  if (state === 'held') {
    details.push(`client ${client || '(no name)'} ${node === undefined ? 'is not connected' : `on ${node}`}`)
    if (since !== undefined) details.push(`since ${since.toISOString()}`)
  }
  const [record] = deadLetters
  if (isDeadLetter && record !== undefined) {
    const why = record.error === undefined ? '' : `: ${oneLine(record.error)}`
    details.push(`dead letter of '${record.queue}', ${record.reason}${why}`)
  }
  return details.join(', ')
}
