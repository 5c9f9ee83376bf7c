/** `meshmq bucket`: sets, shows and checks the bucket to which streams offload their segments. */
import { type Command, Option } from 'commander'
import { MeshError } from '../../../wire/errors.ts'
import { type BucketCheck, DELETE_AFTER_MS } from '../../../wire/model/management/bucket.ts'
import { addSessionOptions, type SessionOptions, withClient } from '../connect/connect.ts'
import { formatDuration, parseDuration } from '../io/duration.ts'
import { example, hintWhile, printJson, printLine, printTable } from '../io/output.ts'
import { approximateSize } from '../io/size.ts'

interface Flags extends SessionOptions {
  readonly json?: boolean
  readonly deleteAfter?: number
  readonly deleteOrphans?: boolean
  readonly full?: boolean
  readonly acceptLoss?: string
}

export function addBucketCommands(program: Command): void {
  const bucket = program.command('bucket').description('manage the S3 bucket to which streams offload')
  const set = bucket
    .command('set')
    .description('set the bucket, after each member has written, read and deleted a test object')
    .argument('<url>', 's3://name/prefix')
    .option(
      '--delete-after <duration>',
      'how long the object of a removed segment stays (default: unchanged, or 3d)',
      parseDuration(DELETE_AFTER_MS.min, DELETE_AFTER_MS.max),
    )
    .addHelpText(
      'after',
      example(
        'meshmq bucket set s3://acme/prod --delete-after 3d',
        "Endpoint, region and credentials are options of 'meshmq start'.",
      ),
    )
  addSessionOptions(set).action((url: string, options: Flags) =>
    withClient(options, ({ admin }) =>
      hintWhile('testing the bucket', admin.setBucket(url, { deleteAfterMs: options.deleteAfter })),
    ),
  )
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
        'give up the lost messages of this object, so that readers pass them',
      ).conflicts(['full', 'deleteOrphans', 'json']),
    )
    .option('--json', 'print a JSON object')
    .addHelpText(
      'after',
      example('meshmq bucket check', 'The command fails if an object is missing, damaged or unreadable.'),
    )
  addSessionOptions(check).action(checkBucket)
}

async function showStatus(options: Flags): Promise<void> {
  const status = await withClient(options, ({ admin }) => admin.bucketStatus())
  if (options.json) return printJson(status ?? null)
  if (status === undefined) return printLine('no bucket')
  const { objects, objectBytes, deletions, deletionBytes, borrowed, lost } = status
  const fields = {
    folder: status.folder,
    'delete after': formatDuration(status.deleteAfterMs),
    offloaded: `${approximateSize(status.offloadedBytes)}, stored as ${approximateSize(objectBytes)} in ${objects} objects`,
    waiting: approximateSize(status.waitingBytes),
    'to be deleted': `${approximateSize(deletionBytes)} in ${deletions} objects`,
    ...(borrowed > 0 && { 'to be copied': `${borrowed} objects` }),
    ...(lost > 0 && { 'accepted as lost': `${lost} objects` }),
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
    await withClient(options, ({ admin }) => admin.acceptObjectLoss(acceptLoss))
    return printLine(`readers and groups now pass the lost messages of ${acceptLoss}`)
  }
  const check = await withClient(options, ({ admin }) =>
    hintWhile('checking the objects', admin.checkBucket({ deleteOrphans, full })),
  )
  await (json ? printJson(check) : printCheck(check))
  if (check.faulty === 0) return
  const advice = 'those that a member still has are uploaded again; put the others back, or use --accept-loss'
  throw new MeshError('Precondition', `${check.faulty} objects are missing, damaged or unreadable: ${advice}`)
}

async function printCheck({
  objects,
  faulty,
  faults,
  orphans,
  orphanBytes,
  deletedOrphans,
}: BucketCheck): Promise<void> {
  for (const { key, stream, partition, first, next, problem } of faults)
    await printLine(`${key}\n  offsets ${first} to ${next - 1} of '${stream}', partition ${partition}\n  ${problem}`)
  await printLine(`${objects - faulty} of ${objects} objects are intact`)
  if (orphans > 0)
    await printLine(`${orphans} orphans with ${approximateSize(orphanBytes)}, of which ${deletedOrphans} were deleted`)
}
