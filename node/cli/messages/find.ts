/** `meshmq find`: says in which queues a message is, and who works on it. */
import type { Command } from 'commander'
import type { MessageCopy, MessageWhereabouts } from '../../../client/index.ts'
import { addSessionOptions, type SessionOptions, withClient } from '../connect/connect.ts'
import { example, printJson, printLine, printTable } from '../io/output.ts'

const nowhere = {
  gone: 'no queue has the message any more: it was settled, expired or deleted, or no queue was bound to its topic',
  unpublished: 'the cluster never got a message with this id',
  unknown: 'no queue has the message; the cluster no longer knows whether there was one with this id',
}

export function addFindCommand(program: Command): void {
  const find = program
    .command('find')
    .description('show in which queues a message is, and who works on it')
    .argument('<id>', 'id of the message, as publishers and consumers get it')
    .option('--json', 'print a JSON object: state, topic, timestamp, copies')
    .addHelpText('after', example('meshmq find qm2x9k4c-0-40960-17'))
  addSessionOptions(find).action(showMessage)
}

async function showMessage(id: string, { json, ...options }: SessionOptions & { readonly json?: boolean }) {
  const found = await withClient(options, (client) => client.find(id))
  if (json) return printJson(found)
  const { state, topic, timestamp, copies }: MessageWhereabouts = found
  if (topic !== undefined) await printLine(`published on '${topic}' at ${timestamp!.toISOString()}`)
  if (state !== 'queued') return printLine(nowhere[state])
  const rows = copies.map((copy) => [
    copy.queue,
    copy.state,
    copy.attempt,
    copy.until?.toISOString() ?? '',
    about(copy),
  ])
  await printTable(['QUEUE', 'STATE', 'ATTEMPT', 'UNTIL', 'ABOUT'], rows)
}

function about({ state, client, node, since, isDeadLetter, deadLetters }: MessageCopy): string {
  const facts: string[] = []
  if (state === 'held') {
    facts.push(`client ${client || '(no name)'} ${node === undefined ? 'is not connected' : `on ${node}`}`)
    if (since !== undefined) facts.push(`since ${since.toISOString()}`)
  }
  const [death] = deadLetters
  if (isDeadLetter && death !== undefined) {
    const why = death.error === undefined ? '' : `: ${death.error.replace(/\s*\n\s*/g, ' ')}`
    facts.push(`dead letter of '${death.queue}', ${death.reason}${why}`)
  }
  return facts.join(', ')
}
