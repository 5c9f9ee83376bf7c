/** `meshmq responders`: lists the connected clients that answer requests. Unlike `services`, it needs no `observe`. */
import type { Command } from 'commander'
import { addSessionOptions, type SessionOptions, withClient } from '../connect/connect.ts'
import { example, printJson, printLine, printTable } from '../io/output.ts'

const about = `It needs the permission to publish on the whole pattern, or 'observe'.
'meshmq services' shows rates, latencies and errors.`

export function addRespondersCommand(program: Command): void {
  const command = program
    .command('responders')
    .description('list the connected clients that answer requests')
    .argument('[pattern]', 'topic of a service, or a pattern; * stands for one word, # for any number', '#')
    .option('--json', 'print a JSON array: session, client, node, topics')
    .addHelpText('after', example("meshmq responders 'price.#'", about))
  addSessionOptions(command).action(async (pattern: string, options: SessionOptions & { readonly json?: boolean }) => {
    const responders = await withClient(options, (client) => client.responders(pattern))
    if (options.json) return printJson(responders)
    if (responders.length === 0) return printLine('no responders')
    const rows = responders.map(({ client, node, session, topics }) => [
      client || '(no name)',
      node,
      session,
      topics.join(' '),
    ])
    await printTable(['CLIENT', 'NODE', 'SESSION', 'TOPICS'], rows, ['CLIENT'])
  })
}
