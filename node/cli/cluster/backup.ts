/** `meshmq backup` writes a whole cluster to one file. `meshmq restore` creates a member of a new cluster from it. */
import { type Command, Option } from 'commander'
import { MeshError } from '../../../wire/errors.ts'
import { shellWord } from '../../base/shell-word.ts'
import { expandHome } from '../../base/text-file.ts'
import type { BackupVerification } from '../../index.ts'
import { aborted, addSessionOptions, type SessionOptions, stopSignal, withStoppableClient } from '../connect/connect.ts'
import { printJson, printLine, printNote } from '../io/output.ts'
import { collectMembers } from '../io/parse.ts'
import { Progress } from '../io/progress.ts'
import { type BackupOutput, openBackupOutput } from './backup-output.ts'
import { describeLosses, describeReference, hasUnacceptedLoss } from './backup-report.ts'

interface BackupOptions extends SessionOptions {
  readonly data?: string
  readonly acceptLoss?: boolean
  readonly refer?: boolean
  readonly force?: boolean
  readonly json?: boolean
}

interface RestoreOptions {
  readonly id: string
  readonly cluster: Readonly<Record<string, string>>
  readonly data: string
  readonly json?: boolean
}

export function addBackupCommands(program: Command): void {
  const backup = program
    .command('backup')
    .description('back up the running cluster to one file')
    .argument('<file>', 'the file to create, a named pipe, or - for standard output')
    .option('-f, --force', 'replace the file if there is one')
    .addOption(
      new Option('--data <dir>', 'read the data directory of a stopped node instead of the cluster').conflicts([
        'server',
        'context',
      ]),
    )
    .option('--refer', "leave offloaded segments in the bucket; the backup is valid for the bucket's --delete-after")
    .option('--accept-loss', 'back up the remaining messages if some are damaged or missing, on disk or in the bucket')
    .option(
      '--json',
      'print a JSON object: file, bytes, and where they apply streams, streamMessages, refersTo and missingMessages',
    )
    .addHelpText(
      'after',
      `
Examples:
  $ meshmq backup monday.backup
  $ meshmq backup - | gzip > monday.backup.gz
  $ meshmq backup rescued.backup --data ./data/n1    # the disks of the other nodes are lost

The file has all messages that were confirmed before the command began, with queues, streams, settings and users. The
command verifies it, and fails if it could not be restored, or lacks messages whose loss nobody has accepted. With --data
the newest confirmed messages may be missing, and objects in the bucket are not checked.`,
    )
  addSessionOptions(backup).action(makeBackup)
  program
    .command('restore')
    .description('create the data directory of a member of a new cluster from a backup')
    .argument('<file>', 'the file that meshmq backup has written, a named pipe, or - for standard input')
    .requiredOption('--id <id>', 'name of the member, one of --cluster')
    .requiredOption('--cluster <members>', 'all members of the new cluster: n1=ws://host:port,n2=…', collectMembers)
    .requiredOption('--data <dir>', 'data directory of the member; must be missing or empty')
    .option(
      '--json',
      'print a JSON object: node, clusterId, madeAt, queues, messages, and streams and streamMessages if there are streams',
    )
    .addHelpText(
      'after',
      `
Example:
  $ meshmq restore monday.backup --id n1 --data ./data/n1 \\
      --cluster n1=ws://10.0.0.1:7101,n2=ws://10.0.0.2:7101,n3=ws://10.0.0.3:7101

Run it for each member, with the same file and the same --cluster. Then start all of them with 'meshmq start'.`,
    )
    .action(restoreMember)
}

async function makeBackup(given: string, options: BackupOptions): Promise<void> {
  const { acceptLoss = false, data, force = false, json, refer = false, ...session } = options
  const file = expandHome(given)
  const out = await openBackupOutput(file, force)
  let bytes: number
  let verification: BackupVerification | undefined
  try {
    const { backupNode, verifyBackup } = await import('../../index.ts')
    const save = (parts: AsyncIterable<Uint8Array>, stop: AbortSignal) =>
      write(parts, out, stop, async (written) => {
        verification = await verifyBackup(written)
        checkVerification(verification, options)
      })
    bytes = await (data === undefined
      ? withStoppableClient(session, (client, stop) =>
          save(client.admin.backup({ refer, acceptLoss, signal: stop }), stop),
        )
      : save(backupNode(expandHome(data), { acceptLoss, refer }), stopSignal()))
    await out.commit()
  } catch (error) {
    await out.abandon()
    throw error
  }
  if (data !== undefined) {
    printNote(
      `the backup is a copy of ${data}: the newest confirmed messages may be missing, if only other nodes had them`,
    )
  }
  const { isStateVerified, missingEntries, ...found } = verification!
  const { streams, streamMessages, refersTo } = found
  const report = {
    file,
    bytes,
    ...found,
    ...(missingEntries > 0 && { missingEntries }),
    ...(!isStateVerified && { isStateVerified }),
  }
  const inStreams = streams === undefined ? '' : `, including ${streamMessages} messages in ${streams} streams`
  if (!out.isStdout) await (json ? printJson(report) : printLine(`${file}: ${bytes} bytes${inStreams}`))
  else if (json) process.stderr.write(`${JSON.stringify(report)}\n`)
  if (refersTo === undefined) return
  if (!json) await (out.isStdout ? printNote : printLine)(describeReference(refersTo, found))
  else if (!refersTo.isChecked) printNote(describeReference(refersTo, found))
}

/**
 * Writes the parts of a backup to `out` while `verify` reads them, and returns the total bytes. The last part is
 * written only when `verify` has resolved, so that the reader of a pipe never gets a bad backup that looks complete.
 */
async function write(
  parts: AsyncIterable<Uint8Array>,
  out: BackupOutput,
  stop: AbortSignal,
  verify: (parts: AsyncIterable<Uint8Array>) => Promise<void>,
): Promise<number> {
  let bytes = 0
  let last: Uint8Array = new Uint8Array(0)
  const mebibytes = (count: number) => `${(count / 2 ** 20).toFixed(0)} MiB`
  const progress = new Progress((done, perSecond) => `wrote ${mebibytes(done)}, ${mebibytes(perSecond)} a second`)
  const stopped = aborted(stop)
  const writeLast = async () => {
    // Let a stop signal interrupt the wait, since a write to a pipe never ends if the pipe's reader hangs.
    await Promise.race([out.write(last), stopped])
    stop.throwIfAborted()
    bytes += last.length
    progress.update(bytes)
  }
  async function* written(): AsyncGenerator<Uint8Array> {
    for await (const part of parts) {
      await writeLast()
      last = part
      yield part
    }
  }
  try {
    await verify(written())
    await writeLast()
  } finally {
    progress.end()
  }
  return bytes
}

function checkVerification(verification: BackupVerification, { acceptLoss, data }: BackupOptions): void {
  const { isStateVerified, missingEntries } = verification
  if (!isStateVerified) printNote('the cluster runs a later release, so only the checksums of the backup were verified')
  const losses = describeLosses(verification)
  if (acceptLoss || !hasUnacceptedLoss(verification)) return losses.forEach((loss) => void printNote(loss))
  // A running node that has lost messages of queues refuses to make a backup, even with `--accept-loss`. So advise the
  // operator to stop the node and back up its data directory.
  const advice =
    data === undefined && missingEntries > 0
      ? 'try again later, use another node, or stop the node and back up the rest with --data and --accept-loss (for messages of streams, --accept-loss is enough)'
      : 'back up the rest with --accept-loss'
  throw new MeshError('Precondition', `${losses.join('; ')}: ${advice}`)
}

async function restoreMember(given: string, { id, cluster, data, json }: RestoreOptions): Promise<void> {
  const isStdin = given === '-' || given === '/dev/stdin'
  if (isStdin && process.stdin.isTTY) {
    throw new MeshError('Validation', 'a backup is not read from a terminal: name a file, or redirect the input')
  }
  const { restoreNode } = await import('../../index.ts')
  const file = isStdin ? process.stdin : expandHome(given)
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
  const inStreams = streams === undefined ? '' : ` and ${streamMessages} messages in ${streams} streams`
  await printLine(`${data}: ${messages} messages in ${queues} queues${inStreams}, as of ${madeAt.toISOString()}`)
  await printLine(`Start the member with: meshmq start --id ${id} --data ${shellWord(data)} --listen … --cluster …`)
}
