/** `meshmq bucket`: sets, shows and checks the bucket to which streams offload their segments. */

import { type Command, Option } from 'commander'
import { counted } from '../../../wire/counted.ts'
import { MeshError } from '../../../wire/errors.ts'
import {
  type BucketCheck,
  type BucketFault,
  DELETE_AFTER_MS,
  type MissingObjects,
} from '../../../wire/model/management/bucket.ts'
import { addSessionOptions, type SessionOptions, withClient } from '../connect/connect.ts'
import { formatDuration, parseDuration } from '../io/duration.ts'
import { example, hintWhile, printJson, printLine, printTable } from '../io/output.ts'
import { approximateSize } from '../io/size.ts'

const REPAIR_ADVICE =
  'those that a member still has are uploaded again; put the others back, or use meshmq bucket check --accept-loss'

interface Flags extends SessionOptions {
  readonly json?: boolean
  readonly deleteAfter?: number
  readonly acceptMissing?: boolean
  readonly deleteOrphans?: boolean
  readonly full?: boolean
  readonly acceptLoss?: readonly string[]
}

export function addBucketCommands(program: Command): void {
  const bucket = program.command('bucket').description('manage the S3 bucket to which streams offload')
  const set = bucket
    .command('set')
    .description('set the bucket or change to its replica, after each member has tested its access')
    .argument('<url>', 's3://name/prefix')
    .option(
      '--delete-after <duration>',
      'how long the object of a removed segment stays (default: unchanged, or 3d)',
      parseDuration(DELETE_AFTER_MS.min, DELETE_AFTER_MS.max),
    )
    .option('--accept-missing', "accept a bucket that has none of the cluster's objects")
    .addHelpText(
      'after',
      example(
        'meshmq bucket set s3://acme/prod --delete-after 3d',
        "Endpoint, region and credentials are options of 'meshmq start'.",
      ),
    )
  addSessionOptions(set).action(setBucket)
  const status = bucket
    .command('status')
    .description("show what is offloaded, waiting and to be deleted, and each member's access")
    .option('--json', 'print a JSON object, or null if there is no bucket')
    .addHelpText('after', example('meshmq bucket status'))
  addSessionOptions(status).action(showStatus)
  const check = bucket
    .command('check')
    .description('find missing, damaged and orphaned objects')
    .option('--full', 'download each object in full')
    .option('--delete-orphans', "delete old objects in the cluster's folder that it does not know")
    .addOption(
      new Option(
        '--accept-loss <key>',
        'give up the lost messages of this object, so that readers pass them (repeatable)',
      )
        .argParser((key, keys: readonly string[] = []) => [...keys, key])
        .conflicts(['full', 'deleteOrphans', 'json']),
    )
    .option('--json', 'print a JSON object')
    .addHelpText(
      'after',
      example('meshmq bucket check', 'The command fails if an object is missing, damaged or unreadable.'),
    )
  addSessionOptions(check).action(checkBucket)
}

async function setBucket(url: string, options: Flags): Promise<void> {
  const { deleteAfter: deleteAfterMs, acceptMissing } = options
  let missing: MissingObjects | undefined
  const onMissing = (given: MissingObjects) => {
    missing = given
  }
  await withClient(options, ({ admin }) =>
    hintWhile('testing the bucket', admin.setBucket(url, { deleteAfterMs, acceptMissing, onMissing })),
  )
  if (missing === undefined) return
  await printFaults(missing.faults)
  await printLine(`the bucket is set, but lacks ${counted(missing.count, 'object')}: ${REPAIR_ADVICE}`)
}

async function showStatus(options: Flags): Promise<void> {
  const status = await withClient(options, ({ admin }) => admin.bucketStatus())
  if (options.json) return printJson(status ?? null)
  if (status === undefined) return printLine('no bucket')
  const { objects, objectBytes, deletions, deletionBytes, borrowed, borrowers, lost } = status
  const fields = {
    folder: status.folder,
    'delete after': formatDuration(status.deleteAfterMs),
    offloaded: `${approximateSize(status.offloadedBytes)}, stored as ${approximateSize(objectBytes)} in ${counted(objects, 'object')}`,
    waiting: approximateSize(status.waitingBytes),
    'to be deleted': `${approximateSize(deletionBytes)} in ${counted(deletions, 'object')}`,
    ...(borrowers && { 'deletions wait for': `the copying into ${borrowers.join(', ')}` }),
    ...(borrowed > 0 && { 'to be copied': counted(borrowed, 'object') }),
    ...(lost > 0 && { 'accepted as lost': counted(lost, 'object') }),
  }
  await printTable(['BUCKET', status.url], Object.entries(fields), ['BUCKET'])
  await printLine('')
  const rows = status.members.map(({ node, localBytes, damaged = '-', problem = 'ok' }) => [
    node,
    localBytes === undefined ? '-' : approximateSize(localBytes),
    damaged,
    problem,
  ])
  await printTable(['NODE', 'LOCAL', 'DAMAGED', 'ACCESS'], rows, ['ACCESS'])
}

async function checkBucket(options: Flags): Promise<void> {
  const { acceptLoss, deleteOrphans, full, json } = options
  if (acceptLoss !== undefined) {
    return await withClient(options, async ({ admin }) => {
      for (const key of acceptLoss) {
        await admin.acceptObjectLoss(key)
        await printLine(`readers and groups now pass the lost messages of ${key}`)
      }
    })
  }
  const check = await withClient(options, ({ admin }) =>
    hintWhile('checking the objects', admin.checkBucket({ deleteOrphans, full })),
  )
  await (json ? printJson(check) : printCheck(check, full === true))
  if (check.faulty === 0) return
  throw new MeshError(
    'Precondition',
    `${counted(check.faulty, 'object is', 'objects are')} missing, damaged or unreadable: ${REPAIR_ADVICE}`,
  )
}

async function printFaults(faults: readonly BucketFault[]): Promise<void> {
  for (const { key, stream, partition, first, next, problem } of faults)
    await printLine(`${key}\n  offsets ${first} to ${next - 1} of '${stream}', partition ${partition}\n  ${problem}`)
}

async function printCheck(check: BucketCheck, isFull: boolean): Promise<void> {
  const { objects, faulty, lost, borrowed, orphans, orphanBytes, deletedOrphans } = check
  await printFaults(check.faults)
  const extent = isFull ? '' : ' at their beginning and end; --full also reads the rest'
  await printLine(`${objects - faulty} of ${counted(objects, 'object is', 'objects are')} intact${extent}`)
  if (lost > 0)
    await printLine(
      `${counted(lost, 'further object is', 'further objects are')} missing or damaged, and their loss was accepted`,
    )
  if (borrowed > 0)
    await printLine(
      `${counted(borrowed, 'object is', 'objects are')} still to be copied, so keep the folder of the original cluster`,
    )
  if (orphans > 0)
    await printLine(
      `${counted(orphans, 'orphan')} with ${approximateSize(orphanBytes)}, of which ${counted(deletedOrphans, 'was', 'were')} deleted`,
    )
}
