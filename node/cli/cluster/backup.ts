/** `meshmq backup` writes a whole cluster to one file or object, and verifies it on the way. */

import { sep } from 'node:path'
import { type Command, Option } from 'commander'
import type { Client } from '../../../client/index.ts'
import { counted } from '../../../wire/counted.ts'
import { errorText } from '../../../wire/error-text.ts'
import { MeshError } from '../../../wire/errors.ts'
import { expandHome } from '../../base/text-file.ts'
import type { BackupVerification } from '../../index.ts'
import {
  aborted,
  addSessionOptions,
  Interruption,
  type SessionOptions,
  stopSignal,
  withStoppableClient,
} from '../connect/connect.ts'
import { printJson, printLine, printNote } from '../io/output.ts'
import { parseInteger } from '../io/parse.ts'
import { Progress } from '../io/progress.ts'
import { type BackupFolder, BackupSeries, localFolder } from './backup-folder.ts'
import { type BackupOutput, openBackupOutput } from './backup-output.ts'
import { describeLosses, describeReference, hasUnacceptedLoss } from './backup-report.ts'
import { addStoreFlags, type StoreFlags, s3LocationOf } from './backup-store-flags.ts'

interface BackupOptions extends SessionOptions, StoreFlags {
  readonly keep?: number
  readonly data?: string
  readonly acceptLoss?: boolean
  readonly refer?: boolean
  readonly force?: boolean
  readonly json?: boolean
}

export function addBackupCommand(program: Command): void {
  const backup = program
    .command('backup')
    .description('back up the running cluster to one file')
    .argument(
      '<file>',
      'the file or s3:// URL to create, a folder that ends in /, a named pipe, or - for standard output',
    )
    .option(
      '--keep <count>',
      "after a success, delete this cluster's backups in the folder but the newest ones",
      parseInteger(1),
    )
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
      'print a JSON object: file, bytes, and where they apply streams, streamMessages, refersTo, missingMessages and notDeleted',
    )
    .addHelpText(
      'after',
      `
Examples:
  $ meshmq backup monday.backup
  $ meshmq backup s3://acme/backups/ --keep 7        # or a folder: /backups/
  $ meshmq backup - | gzip > monday.backup.gz
  $ meshmq backup rescued.backup --data ./data/n1    # the disks of the other nodes are lost

The file has all messages that were confirmed before the command began, with queues, streams, settings and users. The
command verifies it, and fails if it could not be restored, or lacks messages whose loss nobody has accepted. With --data
the newest confirmed messages may be missing, and objects in the bucket are not checked.`,
    )
  addSessionOptions(addStoreFlags(backup)).action(makeBackup)
}

async function makeBackup(given: string, options: BackupOptions): Promise<void> {
  const { acceptLoss = false, data, keep, refer = false } = options
  const destination = await openDestination(given, options)
  let out = 'write' in destination ? destination : undefined
  let series: BackupSeries | undefined
  let bytes = 0
  let verification: BackupVerification | undefined
  const save = async (source: AsyncGenerator<Uint8Array, void>, stop: AbortSignal) => {
    const { verifyBackup } = await import('../../index.ts')
    let parts: AsyncIterable<Uint8Array> = source
    try {
      if (!('write' in destination)) {
        const peeked = await (await import('../../backup/peek.ts')).peekCluster(source)
        parts = peeked.parts
        series = new BackupSeries(destination, peeked.clusterName, refer, stop)
        out = await series.create()
      }
      bytes = await write(parts, out!, stop, async (written) => {
        verification = await verifyBackup(written)
        checkVerification(verification, options)
      })
      await out!.commit()
    } catch (error) {
      throw stop.aborted ? stop.reason : error
    } finally {
      await source.return()
    }
  }
  try {
    if (data === undefined) {
      await withStoppableClient(options, async (client, stop) => {
        await save(client.admin.backup({ refer, acceptLoss, signal: stop }), stop)
        await recordTime(client, stop)
      })
    } else {
      const { backupNode } = await import('../../index.ts')
      await save(backupNode(expandHome(data), { acceptLoss, refer }), stopSignal())
    }
  } catch (error) {
    await out?.abandon()
    throw error
  }
  const notDeleted: string[] = []
  try {
    if (keep !== undefined) await deleteOlder(series!, keep, notDeleted)
  } finally {
    await printReport(out!, bytes, verification!, notDeleted, options)
  }
}

/** Returns a folder if the backup gets a generated name, and otherwise the open output. */
async function openDestination(given: string, options: BackupOptions): Promise<BackupFolder | BackupOutput> {
  const { force = false, keep } = options
  const inBucket = await s3LocationOf(given, options)
  if (inBucket?.name === '') return inBucket
  if (inBucket === undefined && (given.endsWith('/') || given.endsWith(sep))) return localFolder(expandHome(given))
  if (keep !== undefined) throw new MeshError('Validation', "--keep needs a folder: end the destination in '/'")
  return inBucket?.create(inBucket.name, force, stopSignal()) ?? openBackupOutput(expandHome(given), force)
}

/** The backup is complete by now, so a failure is only reported. */
async function recordTime(client: Client, stop: AbortSignal): Promise<void> {
  try {
    await client.admin.recordBackup({ signal: stop })
  } catch (error) {
    printNote(`the backup is complete, but the cluster has not recorded its time: ${errorText(error)}`)
  }
}

/** A failure is only reported. A scheduler would repeat a failed command, and each repetition would displace a backup. */
async function deleteOlder(series: BackupSeries, keep: number, notDeleted: string[]): Promise<void> {
  for await (const { path, error } of series.prune(keep)) {
    if (error instanceof Interruption) throw error
    if (error === undefined) printNote(`deleted ${path}`)
    else {
      notDeleted.push(path)
      printNote(`the backup is complete, but older ones were not deleted: ${path}: ${errorText(error)}`)
    }
  }
}

async function printReport(
  out: BackupOutput,
  bytes: number,
  verification: BackupVerification,
  notDeleted: readonly string[],
  { data, json }: BackupOptions,
): Promise<void> {
  const file = out.path
  if (data !== undefined) {
    printNote(
      `the backup is a copy of ${data}: the newest confirmed messages may be missing, if only other nodes had them`,
    )
  }
  const { isStateVerified, missingEntries, ...found } = verification
  const { streams, streamMessages, refersTo } = found
  const report = {
    file,
    bytes,
    ...found,
    ...(missingEntries > 0 && { missingEntries }),
    ...(!isStateVerified && { isStateVerified }),
    ...(notDeleted.length > 0 && { notDeleted }),
  }
  const inStreams =
    streams === undefined
      ? ''
      : `, including ${counted(streamMessages ?? 0, 'message')} in ${counted(streams, 'stream')}`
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
