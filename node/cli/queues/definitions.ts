/** `meshmq definitions`: keeps queues, bindings, settings and users as JSON, and sets them up in another cluster. */
import type { Command } from 'commander'
import { addSessionOptions, type SessionOptions, withClient } from '../connect/connect.ts'
import { readJsonFile } from '../io/config-file.ts'
import { printLine } from '../io/output.ts'

export function addDefinitionCommands(program: Command): void {
  const definitions = program
    .command('definitions')
    .description('keep queues, bindings, settings and users as JSON, without messages')
  addSessionOptions(definitions.command('export').description('print the definitions of the cluster')).action(
    (options: SessionOptions) =>
      withClient(options, async (client) =>
        printLine(JSON.stringify(await client.admin.exportDefinitions(), undefined, 2)),
      ),
  )
  addSessionOptions(
    definitions
      .command('import')
      .description('set up what a file says; everything else stays as it is')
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

The file has hashes of passwords and tokens if the cluster has users, so keep it as safe as these.`,
  )
}
