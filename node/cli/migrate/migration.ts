/**
 * Runs `meshmq migrate`: the check, the copy and the verification, and prints their results. The command is an ordinary
 * Redis client of both sides, so it works in either direction, and on hosted services that allow no replication.
 */
import { MeshError } from '../../../wire/errors.ts'
import { printJson, printLine, printNote, printTable } from '../io/output.ts'
import { Progress } from '../io/progress.ts'
import { approximateSize } from '../io/size.ts'
import { type Check, check, databaseProblem, shownAmount, withheldWarnings } from './check.ts'
import { retrying } from './connection.ts'
import { clear, copy } from './copy.ts'
import { endpointOf, type TlsFiles } from './endpoint.ts'
import { deleteMarker, newMarker, readMarker } from './marker.ts'
import { type Migration, type Pair, Server } from './server.ts'
import { survey } from './survey.ts'
import { type Verification, verify, writesSince } from './verify.ts'

export interface MigrationOptions extends TlsFiles {
  readonly dryRun?: boolean
  readonly verify?: boolean
  readonly match?: string
  readonly replace?: boolean
  readonly json?: boolean
}

/** The output of `--json`. It has the steps that were finished. */
interface Report {
  check?: Check
  copy?: { readonly keys: number; readonly resumed: boolean }
  verification?: Verification & { readonly sourceWrites?: Record<string, number> }
}

const BAR_WIDTH = 30

export async function migrate(from: string, to: string, options: MigrationOptions): Promise<void> {
  const source = new Server(endpointOf('FROM', from, options))
  const destination = new Server(endpointOf('TO', to, options))
  if (source.endpoint.database === undefined && destination.endpoint.database !== undefined)
    throw new MeshError('Validation', 'TO names a database, so FROM must name one too')
  const report: Report = {}
  try {
    await source.open()
    await destination.open()
    if (source.dataId === destination.dataId)
      throw new MeshError('Validation', 'FROM and TO are the same server or cluster, or one is a replica of the other')
    await run({ source, destination, pairs: pairsOf(source, destination), match: options.match }, options, report)
  } finally {
    source.close()
    destination.close()
    if (options.json && Object.keys(report).length > 0) await printJson(report)
  }
}

function pairsOf(source: Server, destination: Server): Pair[] {
  const { database } = source.endpoint
  const numbers = database === undefined ? new Set([...source.usedDatabases, ...destination.usedDatabases]) : [database]
  return [...numbers]
    .sort((a, b) => a - b)
    .map((each) => ({ from: source.database(each), to: destination.database(destination.endpoint.database ?? each) }))
}

async function run(migration: Migration, options: MigrationOptions, report: Report): Promise<void> {
  const { source, destination, pairs } = migration
  const say = (line: string) => (options.json ? undefined : printLine(line))
  const unfit = databaseProblem(migration)
  if (unfit !== undefined) throw new MeshError('Precondition', unfit)
  const earlier = options.replace ? undefined : await readMarker(migration)
  const marker = earlier ?? newMarker(migration)
  await say(
    `from ${source.product} at ${source.endpoint.address} to ${destination.product} at ${destination.endpoint.address}`,
  )
  if (!options.verify) {
    const surveyOf = (side: keyof Pair) =>
      withProgress('checking', undefined, (onProgress) =>
        survey(
          pairs.map((pair) => pair[side]),
          migration,
          onProgress,
        ),
      )
    const mode = options.replace ? 'replace' : earlier ? 'resume' : 'new'
    report.check = await check(migration, await surveyOf('from'), await surveyOf('to'), mode, options.dryRun === true)
    const { keys, problems } = report.check
    if (!options.json) await printCheck(report.check)
    if (problems.length > 0) throw new MeshError('Precondition', `nothing was copied: ${problems.join('; ')}`)
    if (options.dryRun) return say(earlier ? 'the interrupted copy can resume' : 'the keys can be copied')
    if (options.replace) await clear(migration)
    if (earlier) await say('resuming an interrupted migration')
    const copied = await withProgress('copying', keys, (onProgress) =>
      copy(migration, marker, earlier === undefined, onProgress),
    )
    report.copy = { keys: copied, resumed: earlier !== undefined }
    await say(`copied ${copied} keys`)
    for (const server of [source, destination]) await retrying(() => server.refresh())
  }
  const current = { ...migration, pairs: pairsOf(source, destination) }
  const advice = options.verify ? '' : ': stop the programs that use the keys, and run the command again with --replace'
  // A consumer may have taken messages since the check, and `--verify` has no check.
  const warnings = withheldWarnings(migration).filter((each) => !report.check?.warnings.includes(each))
  for (const warning of warnings) printNote(`warning: ${warning}`)
  const callsBefore = source.calls
  const verification = await withProgress('verifying', report.check?.keys, (onProgress) =>
    verify(current, marker.startedMs, onProgress),
  )
  report.verification = verification
  if (verification.differences === 0) {
    if (verification.keys === 0)
      throw new MeshError('Precondition', 'neither side has selected keys: check the URLs, their databases and --match')
    // The comparison cannot notice a write to a key that it has passed.
    const lateWrites = writesText(await writesSince(source, callsBefore))
    const problem = `the source has served writes during the verification (${lateWrites})`
    const isAllSelected =
      migration.match === undefined && source.usedDatabases.every((each) => each === (source.endpoint.database ?? each))
    if (lateWrites !== '' && isAllSelected) throw new MeshError('Conflict', `${problem}${advice}`)
    if (lateWrites !== '') await say(`warning: ${problem}: make sure that none was to a selected key`)
    if (earlier !== undefined || !options.verify) await deleteMarker(migration)
    return say(`verified ${verification.keys} keys: both sides are equal`)
  }
  for (const { key, difference } of verification.examples) await say(`${key}: ${difference}`)
  const sourceWrites = await writesSince(source, marker.calls)
  report.verification = { ...verification, sourceWrites }
  const writes = writesText(sourceWrites)
  const cause = writes === '' ? '' : `, and the source has served writes meanwhile (${writes})`
  throw new MeshError('Conflict', `${verification.differences} keys differ${cause}${advice}`)
}

function writesText(writes: Readonly<Record<string, number>>): string {
  return Object.entries(writes)
    .map(([name, calls]) => `${calls} ${name.toUpperCase()}`)
    .join(', ')
}

async function withProgress<Value>(
  step: string,
  total: number | undefined,
  work: (onProgress: (keys: number) => void) => Promise<Value>,
): Promise<Value> {
  const progress = new Progress((done, perSecond) => {
    if (!total) return `${step}: ${done} keys, ${perSecond}/s`
    const bar = '#'.repeat(Math.floor(BAR_WIDTH * Math.min(1, done / total))).padEnd(BAR_WIDTH, '.')
    return `${step} [${bar}] ${done} of ${total} keys, ${perSecond}/s`
  })
  return work((keys) => progress.update(keys)).finally(() => progress.end())
}

async function printCheck({ keys, bytes, types, frameworks, callsPerSecond, limits, heapMiB, warnings }: Check) {
  const byType = Object.entries(types).map(([type, count]) => `${count} ${type}`)
  await printLine(`selected: ${keys} keys with ${approximateSize(bytes)}${keys > 0 ? ` (${byType.join(', ')})` : ''}`)
  if (frameworks.length > 0) await printLine(`frameworks: ${frameworks.join(', ')}`)
  if (callsPerSecond !== undefined) await printLine(`calls: ${callsPerSecond} a second since the source has started`)
  if (limits.length > 0) {
    const rows = limits.map((each) => [each.name, shownAmount(each, each.needed), shownAmount(each, each.limit)])
    await printTable(['NAME', 'NEEDED', 'LIMIT'], rows)
    await printLine(
      `each node should have a heap of at least ${heapMiB} MiB (NODE_OPTIONS=--max-old-space-size=${heapMiB})`,
    )
  }
  for (const warning of warnings) await printLine(`warning: ${warning}`)
}
