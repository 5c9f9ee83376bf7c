/** `meshmq definitions`: exports queues, bindings, settings and users as JSON, and imports them into a cluster. */
import type { Command } from 'commander'
import { addSessionOptions, type SessionOptions, withClient } from '../connect/connect.ts'
import { readJsonFile } from '../io/config-file.ts'
import { printLine } from '../io/output.ts'

export function addDefinitionCommands(program: Command): void {
  const definitions = program
    .command('definitions')
    .description('export and import queues, bindings, settings and users as JSON, without messages')
  addSessionOptions(definitions.command('export').description('print the definitions of the cluster')).action(
    (options: SessionOptions) =>
      withClient(options, async (client) =>
        printLine(JSON.stringify(await client.admin.exportDefinitions(), undefined, 2)),
      ),
  )
  addSessionOptions(
    definitions
      .command('import')
      .description('create or update the definitions in a file; everything else stays as it is')
      .argument('<file>', 'JSON that export has printed'),
  ).action((file: string, options: SessionOptions) => {
    const value = readJsonFile(file)
    return withClient(options, (client) => client.admin.importDefinitions(value))
  })
  definitions.addHelpText(
    'after',
    `
Examples:
  $ meshmq definitions export > cluster.json
  $ meshmq definitions import cluster.json

If the cluster has users, the file has the hashes of their passwords and tokens, so treat it as a secret.`,
  )
}
