/** `meshmq route`: shows the queues, streams and responders that get the messages on a topic, and the matching patterns. */

import { type Command, InvalidArgumentError } from 'commander'
import { parseJson } from '../../../wire/guards.ts'
import { addSessionOptions, type SessionOptions, withClient } from '../connect/connect.ts'
import { example, printJson, printLine, printTable } from '../io/output.ts'
import { formatBinding } from './exchange.ts'

export function addRouteCommand(program: Command): void {
  const route = program
    .command('route')
    .description('show which queues, streams and responders get the messages on a topic')
    .argument('<topic>', 'a topic, as for meshmq pub, or the routing key for an exchange')
    .option('--exchange <name>', 'show which queues get the messages that are published to this exchange')
    .option('--headers <json>', 'message headers for headers exchanges, as a JSON object', parseHeaders)
    .option('--json', 'print a JSON object: queues, responders, and streams if there are any')
    .addHelpText('after', example('meshmq route orders.created', 'Nothing is published.'))
  addSessionOptions(route).action(showRoute)
}

interface RouteCommandOptions extends SessionOptions {
  readonly json?: boolean
  readonly exchange?: string
  readonly headers?: Readonly<Record<string, unknown>>
}

function parseHeaders(text: string): Readonly<Record<string, unknown>> {
  const value = parseJson(text)
  if (typeof value === 'object' && value !== null) return value as Readonly<Record<string, unknown>>
  throw new InvalidArgumentError('It must be a JSON object.')
}

async function showRoute(topic: string, options: RouteCommandOptions): Promise<void> {
  const { exchange, headers } = options
  const route = await withClient(options, (client) =>
    client.admin.route(topic, { ...(exchange !== undefined && { exchange }), ...(headers && { headers }) }),
  )
  if (options.json) return printJson(route)
  const queues = route.queues.map(({ queue, patterns, boundTo = [] }) => {
    return ['queue', queue, '', [...patterns, ...boundTo.map(formatBinding)].join(' ')]
  })
  const streams = (route.streams ?? []).map(({ stream, patterns, boundTo = [] }) => {
    return ['stream', stream, '', [...patterns, ...boundTo.map(formatBinding)].join(' ')]
  })
  const responders = route.responders.map(({ client, node = 'not connected', patterns }) => {
    return ['responder', client || '(no name)', node, patterns.join(' ')]
  })
  const rows = [...queues, ...streams, ...responders]
  if (rows.length === 0) return printLine('no queue and no responder')
  await printTable(['KIND', 'NAME', 'NODE', 'PATTERNS'], rows)
}
