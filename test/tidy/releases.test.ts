/** The version of this build, and the lists of releases in the changelog and the manual. */
import { readdirSync } from 'node:fs'
import { expect, it } from 'vitest'
import { packageVersion } from '../../node/base/version.ts'
import { featureVersions, MACHINE_VERSION, MACHINE_VERSION_MIN } from '../../wire/machine-version.ts'
import { PREVIOUS_RELEASE, RELEASE } from '../../wire/release.ts'
import { NEWEST_RELEASE, PROGRAM_FILES, RELEASES } from '../releases/releases.ts'
import { isProduct, markdownIn, readSources, readText } from './sources.ts'

it('this build reports a later version than the last release', () => {
  const [number] = packageVersion().split('-')
  expect(number).toMatch(/^\d+\.\d+\.\d+$/)
  expect(number!.localeCompare(NEWEST_RELEASE.version, 'en', { numeric: true }), packageVersion()).toBe(1)
})

it('this build knows its own release and the previous one, which alone runs beside it', () => {
  const { version, machineVersion } = NEWEST_RELEASE
  expect([RELEASE, PREVIOUS_RELEASE, MACHINE_VERSION_MIN]).toEqual([
    packageVersion().split('-')[0],
    version,
    machineVersion,
  ])
})

it('the lock file, the chart and the commands of the manual have the version of this build', () => {
  const lock = JSON.parse(readText('package-lock.json'))
  const named = ['README.md', ...markdownIn('docs')].flatMap((page) =>
    [...readText(page).matchAll(/\bmeshmq(?:-client)?-(\d\S*)\.tgz/g)].map(([, version]) => version),
  )
  expect(named).not.toEqual([])
  const chart = /^version: (.*)/m.exec(readText('deploy/helm/meshmq/Chart.yaml'))![1]
  expect([...new Set([chart, lock.version, lock.packages[''].version, ...named])]).toEqual([packageVersion()])
})

it('each release in the changelog has its data in test/releases', () => {
  const sections = [...readText('CHANGELOG.md').matchAll(/^## (\d\S*)\n\nCommit `(\w+)`/gm)]
  expect(readText('CHANGELOG.md').match(/^## \d/gm)).toHaveLength(sections.length)
  expect(sections.toReversed().map(([, version, release]) => ({ release, version }))).toEqual(
    RELEASES.map(({ release, version }) => ({ release, version })),
  )
  const folders = readdirSync(new URL('../releases', import.meta.url), { withFileTypes: true }).filter((entry) =>
    entry.isDirectory(),
  )
  expect(folders.map(({ name }) => name).sort()).toEqual(RELEASES.map(({ release }) => release).sort())
})

it('only the newest release keeps its program, its chart and its declarations', () => {
  const kept = RELEASES.flatMap(({ release }) =>
    readdirSync(new URL(`../releases/${release}`, import.meta.url))
      .filter((file) => /\.(tgz|tar\.gz|ts)$/.test(file))
      .map((file) => `${release}/${file}`),
  )
  expect(kept.sort()).toEqual(PROGRAM_FILES.map((file) => `${NEWEST_RELEASE.release}/${file}`))
})

it('the manual has the machine version of each release, and of this build', () => {
  const [upgrade, protocol] = [readText('docs/operations/upgrade.md'), readText('docs/PROTOCOL.md')]
  const columns = [...RELEASES, { version: 'Unreleased', machineVersion: MACHINE_VERSION }]
  expect(upgrade).toContain(`| Release | ${columns.map(({ version }) => version).join(' | ')} |`)
  expect(upgrade).toContain(`| Machine version | ${columns.map(({ machineVersion }) => machineVersion).join(' | ')} |`)
  for (const { machineVersion, version } of RELEASES)
    expect(protocol).toContain(`| machine | ${machineVersion} | ${version} | \``)
  expect(protocol).toContain(`| machine | ${MACHINE_VERSION} | `)
})

it('each release after the first has a page on upgrading to it, and so has this build', () => {
  const versions = [...RELEASES.slice(1).map(({ version }) => version), packageVersion().split('-')[0]]
  expect(markdownIn('docs/upgrade').sort()).toEqual(versions.map((version) => `docs/upgrade/${version}.md`).sort())
})

it('each feature in the table of machine versions is used, and no other file has such a constant', () => {
  const product = [...readSources().values()].filter(({ path }) => isProduct(path))
  const isUsed = (name: string) => product.some(({ text }) => new RegExp(`featureVersions\\.${name}\\b`).test(text))
  expect(Object.keys(featureVersions).filter((name) => !isUsed(name))).toEqual([])
  const withOwn = product.filter(
    ({ path, text }) => /^(client|node\/adapters|wire\/model)\//.test(path) && /(?<!_FROM)_VERSION = \d/.test(text),
  )
  expect(withOwn.map(({ path }) => path)).toEqual([])
})

it('the table of machine versions has no feature that every served cluster has', () => {
  expect(Object.entries<number>(featureVersions).filter(([, version]) => version <= MACHINE_VERSION_MIN)).toEqual([])
})

it('no code outside the state machine and its formats knows a machine version below that of the previous release', () => {
  const product = [...readSources().values()].filter(({ path }) => isProduct(path))
  const isMachine = (path: string) => /^(node\/machine|node\/redis-keyspace|wire)\//.test(path)
  // Such code names a row of `featureVersions` in place of a rule or a number.
  const ownKnowledge =
    /\b(FIRST_MACHINE_VERSION|rulesOf)\b|\b(machine\.version|publicFacts\.version|machineVersion) [<>=!]+ \d|\.(until|isInForce)\(\s*\d/
  const exposedRule = /return this\.#?state\.rules\.\w+\n/
  const found = product.filter(({ path, text }) =>
    isMachine(path) ? /\/view/.test(path) && exposedRule.test(text) : ownKnowledge.test(text),
  )
  expect(found.map(({ path }) => path)).toEqual([])
})

it('no code is left that works around a release which no longer runs beside this one', () => {
  const product = [...readSources().values()].filter(({ path }) => isProduct(path))
  // A comment on such code names the programs that need it, as in "Nodes of 0.7.0" or "A dialer of release 0.7.0".
  const programs =
    /\b(?:nodes?|clients?|dialer|SDKs?|CLI|migrate`)(?: is)? of (?:release )?(?:\d+\.\d+\.\d+ to )?(\d+\.\d+\.\d+)/gi
  const isOlder = (version: string) => version.localeCompare(PREVIOUS_RELEASE, 'en', { numeric: true }) < 0
  const found = product.flatMap(({ path, text }) =>
    [...text.matchAll(programs)].filter(([, version]) => isOlder(version!)).map(([words]) => `${path}: ${words}`),
  )
  expect(found).toEqual([])
})
