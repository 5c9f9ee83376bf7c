/**
 * `npm run release -- COMMIT VERSION`: records a release in this checkout, and builds its downloads. For a release that
 * is already recorded, it only builds the downloads. It commits and publishes nothing. docs/internals/RELEASING.md has
 * the procedure.
 */
import { cpSync, mkdtempSync, rmSync } from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import process from 'node:process'
import { NEWEST_RELEASE, PROGRAM_FILES, RELEASES } from '../../test/releases/releases.ts'
import { buildDownloads } from './downloads.ts'
import { addRelease, type NewRelease, prepareForUsers } from './lists.ts'
import { ReleaseError, run } from './programs.ts'
import { record } from './record.ts'

/** The folders with code that the state machine runs. */
const FROZEN = ['node/machine', 'node/redis-keyspace', 'wire', 'scripts/lua']

const root = path.resolve(import.meta.dirname, '../..')
const git = (...args: string[]): string => run(root, 'git', ...args)

try {
  release(process.argv.slice(2))
} catch (error) {
  if (!(error instanceof ReleaseError)) throw error
  console.error(error.message)
  process.exitCode = 1
}

function release([revision, version, ...others]: string[]): void {
  if (revision === undefined || version === undefined || others.length > 0 || !/^\d+\.\d+\.\d+$/.test(version))
    throw new ReleaseError('usage: npm run release -- COMMIT VERSION, with a plain version such as 1.2.0')
  const commit = git('rev-parse', '--revs-only', `${revision}^{commit}`)
  if (commit === '') throw new ReleaseError(`This repository has no commit '${revision}'.`)
  const described = describe(commit, version)
  const isRecorded = isAlreadyRecorded(commit, version)
  if (!isRecorded) requireRecordable(commit, described)
  const scratch = mkdtempSync(path.join(os.tmpdir(), 'meshmq-release-'))
  const [checkout, recorded, built] = ['checkout', 'recorded', 'built'].map((name) => path.join(scratch, name))
  const downloads = path.join('data/downloads', version)
  try {
    console.log(`Building ${described.commit} as ${version}`)
    git('clone', '--quiet', '--shared', '--no-checkout', '.', checkout!)
    run(checkout!, 'git', 'checkout', '--quiet', '--detach', commit)
    prepareForUsers(checkout!, described)
    run(checkout!, 'npm', 'ci', '--include=dev')
    buildDownloads(checkout!, version, built!)
    // This checkout changes only after everything that can fail has passed.
    if (!isRecorded) {
      record(checkout!, recorded!)
      addRelease(root, described)
      cpSync(recorded!, path.join(root, 'test/releases', described.commit), { recursive: true })
      for (const file of PROGRAM_FILES) rmSync(path.join(root, 'test/releases', NEWEST_RELEASE.release, file))
    }
    rmSync(path.join(root, downloads), { recursive: true, force: true })
    cpSync(built!, path.join(root, downloads), { recursive: true })
  } finally {
    rmSync(scratch, { recursive: true, force: true })
  }
  console.log(
    isRecorded ? `Release ${version} was already recorded.` : `Recorded ${version}. Check and commit the changes.`,
  )
  console.log(`The downloads are in ${downloads}. To tag the release: git tag v${version} ${described.commit}`)
}

function describe(commit: string, version: string): NewRelease {
  const own = versionAt(commit)
  if (own.split('-')[0] !== version)
    throw new ReleaseError(`The commit has the version ${own} in package.json, so it cannot become ${version}.`)
  return {
    commit: commit.slice(0, 8),
    version,
    machineVersion: machineVersionAt(commit),
    changelog: git('show', `${commit}:CHANGELOG.md`),
    firstCommitOf: (machineVersion) => {
      const change = `-SMACHINE_VERSION = ${machineVersion}`
      return git('log', '--reverse', '--format=%H', change, '--', 'wire/machine-version.ts').slice(0, 8) || undefined
    },
  }
}

function versionAt(commit: string): string {
  return (JSON.parse(git('show', `${commit}:package.json`)) as { version: string }).version
}

function unreleasedFormatsAt(commit: string): string {
  return String(git('show', `${commit}:docs/PROTOCOL.md`).match(/^\| [a-z ]+ \| \d+ \| none yet/gm))
}

function machineVersionAt(commit: string): number {
  return Number(/const MACHINE_VERSION = (\d+)/.exec(git('show', `${commit}:wire/machine-version.ts`))![1])
}

function isAlreadyRecorded(commit: string, version: string): boolean {
  const known = RELEASES.find((each) => each.version === version)
  if (known !== undefined && !commit.startsWith(known.release))
    throw new ReleaseError(`Release ${version} is commit ${known.release}. A release is never recorded again.`)
  return known !== undefined
}

function requireRecordable(commit: string, { version, machineVersion, changelog }: NewRelease): void {
  if (git('status', '--porcelain') !== '')
    throw new ReleaseError('This checkout has uncommitted changes. Commit or remove them first.')
  if (git('rev-list', '--count', `HEAD..${commit}`) !== '0')
    throw new ReleaseError('The commit is not in the history of this branch.')
  if (/^## Unreleased\s+## /m.test(changelog))
    throw new ReleaseError('The section "Unreleased" of the changelog is empty at that commit. List the changes first.')
  const own = versionAt('HEAD')
  if (own.split('-')[0] !== version)
    throw new ReleaseError(`This branch has gone on to ${own}, so it cannot record ${version}.`)
  if (unreleasedFormatsAt('HEAD') !== unreleasedFormatsAt(commit))
    throw new ReleaseError('Later commits have added versions of formats. Release a commit that includes them.')
  const laterChanges = git('diff', '--name-only', commit, 'HEAD', '--', ...FROZEN)
  if (laterChanges !== '' && machineVersionAt('HEAD') === machineVersion) {
    throw new ReleaseError(
      `Later commits may have changed the state machine within version ${machineVersion}, which this release would ` +
        `freeze. Release a commit that includes these changes:\n${laterChanges}`,
    )
  }
}
