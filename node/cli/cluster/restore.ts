/** `meshmq restore` creates a member of a new cluster from a backup, or only verifies the backup. */

import { createReadStream } from 'node:fs'
import type { Command } from 'commander'
import { counted } from '../../../wire/counted.ts'
import { MeshError } from '../../../wire/errors.ts'
import { shellWord } from '../../base/shell-word.ts'
import { expandHome } from '../../base/text-file.ts'
import { printJson, printLine, printNote } from '../io/output.ts'
import { collectMembers } from '../io/parse.ts'
import { describeLosses, describeReference } from './backup-report.ts'
import { addStoreFlags, type StoreFlags, s3LocationOf } from './backup-store-flags.ts'

type Source = string | AsyncIterable<Uint8Array>

interface RestoreOptions extends StoreFlags {
  readonly dryRun?: boolean
  readonly id: string
  readonly cluster: Readonly<Record<string, string>>
  readonly data: string
  readonly json?: boolean
}

export function addRestoreCommand(program: Command): void {
  const restore = program
    .command('restore')
    .description('create the data directory of a member of a new cluster from a backup')
    .argument('<file>', 'the file or s3:// URL that meshmq backup has written, a named pipe, or - for standard input')
    .requiredOption('--id <id>', 'name of the member, one of --cluster')
    .requiredOption('--cluster <members>', 'all members of the new cluster: n1=ws://host:port,n2=…', collectMembers)
    .requiredOption('--data <dir>', "data directory of the member; must be new or empty, except for 'lost-*' folders")
    .option('--dry-run', 'only verify the backup; needs no --id, --cluster and --data')
    .option(
      '--json',
      'print a JSON object: node, clusterId, madeAt, queues, messages, and streams and streamMessages if there are streams',
    )
    .addHelpText(
      'after',
      `
Examples:
  $ meshmq restore s3://acme/backups/monday.backup --dry-run
  $ meshmq restore monday.backup --id n1 --data ./data/n1 \\
      --cluster n1=ws://10.0.0.1:7101,n2=ws://10.0.0.2:7101,n3=ws://10.0.0.3:7101

Run it for each member, with the same file and the same --cluster. Then start all of them with 'meshmq start'.`,
    )
  restore.on('option:dry-run', () => {
    for (const option of restore.options) option.makeOptionMandatory(false)
  })
  addStoreFlags(restore).action(async (given: string, options: RestoreOptions) => {
    const source = await sourceOf(given, options)
    await (options.dryRun ? verify(given, source, options) : restoreMember(source, options))
  })
}

async function sourceOf(given: string, flags: StoreFlags): Promise<Source> {
  if (given !== '-' && given !== '/dev/stdin') return (await s3LocationOf(given, flags))?.read() ?? expandHome(given)
  if (!process.stdin.isTTY) return process.stdin
  throw new MeshError('Validation', 'a backup is not read from a terminal: name a file, or redirect the input')
}

async function verify(file: string, source: Source, { json }: RestoreOptions): Promise<void> {
  const { verifyBackup } = await import('../../index.ts')
  const found = await verifyBackup(typeof source === 'string' ? createReadStream(source) : source, file)
  if (!found.isStateVerified)
    throw new MeshError('Unsupported', `${file} is from a later release: install the release that made it`)
  for (const loss of describeLosses(found)) printNote(loss)
  if (found.refersTo !== undefined) printNote(describeReference(found.refersTo, found))
  await (json ? printJson({ file, ...found }) : printLine(`${file} can be restored`))
}

async function restoreMember(file: Source, { id, cluster, data, json }: RestoreOptions): Promise<void> {
  const { restoreNode } = await import('../../index.ts')
  const report = await restoreNode({ file, id, cluster, dataDir: expandHome(data) })
  const { madeAt, queues, messages, streams, streamMessages, refersTo, missingMessages } = report
  for (const loss of describeLosses(report)) printNote(loss)
  if (refersTo !== undefined) {
    printNote(`${describeReference(refersTo, report)}: run 'meshmq bucket check' when the cluster has started`)
    if (missingMessages?.some(({ key, isAccepted }) => key !== undefined && !isAccepted))
      printNote(
        "readers wait at a missing object until it is put back, or until 'meshmq bucket check --accept-loss KEY'",
      )
  }
  if (json) return printJson(report)
  const inStreams =
    streams === undefined ? '' : ` and ${counted(streamMessages ?? 0, 'message')} in ${counted(streams, 'stream')}`
  await printLine(
    `${data}: ${counted(messages, 'message')} in ${counted(queues, 'queue')}${inStreams}, as of ${madeAt.toISOString()}`,
  )
  await printLine(`Start the member with: meshmq start --id ${id} --data ${shellWord(data)} --listen … --cluster …`)
}
