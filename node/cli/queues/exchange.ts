/** `meshmq exchange`: shows the exchanges, which AMQP clients declare. */

import type { Command } from 'commander'
import { addSessionOptions, type SessionOptions, withClient } from '../connect/connect.ts'
import { example, printJson, printTable } from '../io/output.ts'
import { policyNote } from './policy.ts'

export function addExchangeCommands(program: Command): void {
  const exchange = program.command('exchange').description('show AMQP exchanges')
  const list = exchange
    .command('ls')
    .alias('list')
    .description('list all exchanges with their outgoing bindings')
    .option('--json', 'print a JSON array')
    .addHelpText('after', example('meshmq exchange ls --json | jq ".[].exchange"'))
  addSessionOptions(list).action(listExchanges)
}

async function listExchanges(options: SessionOptions & { readonly json?: boolean }): Promise<void> {
  const exchanges = await withClient(options, (client) => client.admin.exchanges())
  if (options.json) return printJson(exchanges)
  const rows = exchanges.map(({ exchange, kind, alternate = '', bindings, policies, ...flags }) => {
    const set = (['autoDelete', 'internal', 'delayed', 'deduplicates'] as const).filter((flag) => flags[flag])
    const targets = bindings.map(({ queue, stream, toExchange, suspended, ...source }) => {
      if (suspended) return `${formatBinding(source)}->suspended:${queue}`
      return `${formatBinding(source)}->${queue ?? (stream === undefined ? `exchange:${toExchange}` : `stream:${stream}`)}`
    })
    return [
      exchange,
      kind,
      [...set, ...(flags.hashHeader ? [`hashHeader=${flags.hashHeader}`] : [])].join(' '),
      alternate + policyNote(policies, 'alternate'),
      targets.join(' '),
    ]
  })
  await printTable(['EXCHANGE', 'KIND', 'SETTINGS', 'ALTERNATE', 'BINDINGS'], rows)
}

export function formatBinding(binding: {
  readonly exchange?: string
  readonly key: string
  readonly arguments?: string
}): string {
  const { exchange, key, arguments: values = '' } = binding
  return `${exchange === undefined ? '' : `${exchange}:`}${key}${values}`
}
