/** `meshmq queue in-flight`: shows the in-flight messages of a queue with their consumers. */
import type { Command } from 'commander'
import { addSessionOptions, type SessionOptions, withClient } from '../connect/connect.ts'
import { example, printJson, printLine, printTable } from '../io/output.ts'
import { parseInteger } from '../io/parse.ts'

const SHOWN_MAX = 1_000

export function addInFlightCommand(queue: Command): void {
  const inFlight = queue
    .command('in-flight')
    .description('show the in-flight messages of a queue: which consumer holds each, and for how long')
    .argument('<name>', 'name of the queue')
    .option('--max <n>', 'maximum number of messages, the longest in flight first', parseInteger(1, SHOWN_MAX), 20)
    .option('--json', 'print a JSON array')
    .addHelpText('after', example('meshmq queue in-flight billing'))
  addSessionOptions(inFlight).action(showInFlight)
}

async function showInFlight(
  name: string,
  { max, json, ...options }: SessionOptions & { readonly max: number; readonly json?: boolean },
): Promise<void> {
  const messages = await withClient(options, (client) => client.queue(name).inFlight({ max }))
  if (json) return printJson(messages)
  if (messages.length === 0) return printLine('no consumer holds a message')
  const rows = messages.map(({ id, attempt, client, node = 'not connected', since, until }) => {
    return [id, attempt, client || '(no name)', node, since?.toISOString() ?? '', until.toISOString()]
  })
  await printTable(['MESSAGE', 'ATTEMPT', 'CLIENT', 'NODE', 'SINCE', 'UNTIL'], rows, ['MESSAGE', 'SINCE'])
}
