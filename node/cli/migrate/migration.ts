/**
 * Runs `meshmq migrate`: the check, the copy and the verification. The command is an ordinary Redis client of both
 * sides, so it works in either direction, and on hosted services that allow no replication.
 */
import { counted } from '../../../wire/counted.ts'
import { MeshError } from '../../../wire/errors.ts'
import { check, databaseProblem, withheldWarnings } from './check.ts'
import { retrying } from './connection.ts'
import { clear, copy } from './copy.ts'
import { endpointOf, type TlsFiles } from './endpoint.ts'
import { deleteMarker, type Marker, newMarker, readMarker } from './marker.ts'
import { Report, withProgress, writesText } from './report.ts'
import { type Migration, type Pair, Server } from './server.ts'
import { survey } from './survey.ts'
import { verify, writesSince } from './verify.ts'
import { hiddenKeys, hiddenWarning } from './visibility.ts'

export interface MigrationOptions extends TlsFiles {
  readonly dryRun?: boolean
  readonly verify?: boolean
  readonly match?: string
  readonly replace?: boolean
  readonly json?: boolean
}

/** What the three phases share. */
interface Run {
  readonly migration: Migration
  readonly options: MigrationOptions
  readonly report: Report
  readonly marker: Marker
  /** Whether the marker is that of an earlier, unfinished run. */
  readonly isResumed: boolean
}

export async function migrate(from: string, to: string, options: MigrationOptions): Promise<void> {
  const source = new Server(endpointOf('FROM', from, options))
  const destination = new Server(endpointOf('TO', to, options))
  if (source.endpoint.database === undefined && destination.endpoint.database !== undefined)
    throw new MeshError('Validation', 'TO names a database, so FROM must name one too')
  const report = new Report(options.json === true)
  try {
    await source.open()
    await destination.open()
    if (source.dataId === destination.dataId)
      throw new MeshError('Validation', 'FROM and TO are the same server or cluster, or one is a replica of the other')
    await runPhases({ source, destination, pairs: pairsOf(source, destination), match: options.match }, options, report)
  } finally {
    source.close()
    destination.close()
    await report.end()
  }
}

function pairsOf(source: Server, destination: Server): Pair[] {
  const { database } = source.endpoint
  const numbers = database === undefined ? new Set([...source.usedDatabases, ...destination.usedDatabases]) : [database]
  return [...numbers]
    .sort((a, b) => a - b)
    .map((each) => ({ from: source.database(each), to: destination.database(destination.endpoint.database ?? each) }))
}

async function runPhases(migration: Migration, options: MigrationOptions, report: Report): Promise<void> {
  const unfit = databaseProblem(migration)
  if (unfit !== undefined) throw new MeshError('Precondition', unfit)
  const earlier = options.replace ? undefined : await readMarker(migration)
  const run = { migration, options, report, marker: earlier ?? newMarker(migration), isResumed: earlier !== undefined }
  await report.begin(migration)
  if (options.verify) return verifyPhase(run)
  const kept = await checkPhase(run)
  if (options.dryRun) return report.dryRunPassed(run.isResumed)
  await copyPhase(run)
  await verifyPhase(run, kept)
}

/** Resolves with the number of the destination's selected keys that `--replace` would keep. */
async function checkPhase({ migration, options, report, isResumed }: Run): Promise<number> {
  const surveyOf = (side: keyof Pair) =>
    withProgress('checking', undefined, (onProgress) => survey(migration, side, options.replace === true, onProgress))
  const mode = options.replace ? 'replace' : isResumed ? 'resume' : 'new'
  const [selected, present] = [await surveyOf('from'), await surveyOf('to')]
  const result = await check(migration, selected, present, mode, options.dryRun === true)
  await report.checked(result)
  if (result.problems.length > 0)
    throw new MeshError('Precondition', `nothing was copied: ${result.problems.join('; ')}`)
  return present.shared.length
}

async function copyPhase({ migration, options, report, marker, isResumed }: Run): Promise<void> {
  if (options.replace) await clear(migration)
  if (isResumed) await report.resuming()
  const keys = await withProgress('copying', report.selectedKeys, (onProgress) =>
    copy(migration, marker, !isResumed, onProgress),
  )
  await report.copied(keys, isResumed)
  for (const server of [migration.source, migration.destination]) await retrying(() => server.refresh())
}

async function verifyPhase({ migration, options, report, marker, isResumed }: Run, kept = 0): Promise<void> {
  const { source, destination } = migration
  const current = { ...migration, pairs: pairsOf(source, destination) }
  const advice = options.verify ? '' : ': stop the programs that use the keys, and run the command again with --replace'
  // A consumer may have taken messages since the check, and `--verify` has no check.
  report.warnUnlessChecked(withheldWarnings(migration))
  const callsBefore = source.calls
  const hidden = await hiddenKeys(current)
  const problems = hidden.flatMap(({ problem }) => problem ?? [])
  if (problems.length > 0) throw new MeshError('Precondition', `nothing was compared: ${problems.join('; ')}`)
  report.warnUnlessChecked(hidden.map(hiddenWarning))
  const verification = await withProgress('verifying', report.selectedKeys, (onProgress) =>
    verify(current, marker.startedMs, onProgress),
  )
  for (const { side, count } of hidden) verification[side === 'source' ? 'hiddenKeys' : 'hiddenDestinationKeys'] = count
  await report.compared(verification)
  if (verification.differences > 0) {
    const writes = await writesSince(source, marker.calls)
    report.addSourceWrites(writes)
    const text = writesText(writes)
    const cause = text === '' ? '' : `, and the source has served writes meanwhile (${text})`
    const keptAdvice =
      ': the destination has as many queues and streams of other protocols, which the copy keeps. To leave them out of the comparison, use --verify with --match'
    throw new MeshError(
      'Conflict',
      `${counted(verification.differences, 'key differs', 'keys differ')}${cause}${verification.differences === kept ? keptAdvice : advice}`,
    )
  }
  if (verification.keys === 0)
    throw new MeshError('Precondition', 'neither side has selected keys: check the URLs, their databases and --match')
  // The comparison cannot notice a write to a key that it has passed.
  const lateWrites = writesText(await writesSince(source, callsBefore))
  if (lateWrites !== '') {
    const problem = `the source has served writes during the verification (${lateWrites})`
    if (selectsAllKeys(migration)) throw new MeshError('Conflict', `${problem}${advice}`)
    await report.warn(`${problem}: make sure that none was to a selected key`)
  }
  if (isResumed || !options.verify) await deleteMarker(migration)
  await report.verified()
}

function selectsAllKeys({ source, match }: Migration): boolean {
  return match === undefined && source.usedDatabases.every((each) => each === (source.endpoint.database ?? each))
}
