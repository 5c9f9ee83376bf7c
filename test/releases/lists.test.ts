/** The release script's changes to the lists, on a copy of the present files. So a reworded page cannot break a release. */
import { cpSync, existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { packageVersion } from '../../node/base/version.ts'
import { addRelease, prepareForUsers } from '../../scripts/release/lists.ts'
import { MACHINE_VERSION } from '../../wire/machine-version.ts'

const FILES = `README.md CHANGELOG.md package.json package-lock.json docs deploy/helm/meshmq/Chart.yaml
  test/releases/releases.ts wire/machine-version.ts wire/release.ts`.split(/\s+/)
const version = packageVersion().split('-')[0]!
const next = version.replace(/\.(\d+)\.\d+$/, (_, minor) => `.${Number(minor) + 1}.0`)
const changelog = (unreleased: string) => `# Changelog\n\n## Unreleased\n\n${unreleased}\n\n## 0.1.0\n\nFirst.\n`
const release = {
  commit: '0123abcd',
  version,
  machineVersion: MACHINE_VERSION,
  changelog: changelog('### Added\n\n- A.\n\n### Fixed\n\n- B.'),
  firstCommitOf: (machineVersion: number) => (machineVersion === MACHINE_VERSION ? 'feedbeef' : undefined),
}

function copyOfFiles() {
  const root = mkdtempSync(path.join(os.tmpdir(), 'meshmq-lists-'))
  onTestFinished(() => rmSync(root, { recursive: true }))
  for (const file of FILES)
    cpSync(path.join(import.meta.dirname, '../..', file), path.join(root, file), { recursive: true })
  const read = (file: string) => readFileSync(path.join(root, file), 'utf8')
  const versions = () => [
    JSON.parse(read('package.json')).version,
    JSON.parse(read('package-lock.json')).packages[''].version,
    /^version: (.*)\nappVersion: \1$/m.exec(read('deploy/helm/meshmq/Chart.yaml'))?.[1],
    /meshmq-client-(\S+)\.tgz/.exec(read('docs/reference/client.md'))?.[1],
  ]
  return { root, read, versions }
}

it('the downloads have the plain version, and call nothing unreleased', () => {
  const { root, read, versions } = copyOfFiles()
  prepareForUsers(root, release)
  expect(versions()).toEqual(Array(4).fill(version))
  for (const page of ['CHANGELOG.md', 'docs/PROTOCOL.md', 'docs/operations/upgrade.md'])
    expect(read(page), page).not.toMatch(/Unreleased|none yet/)
})

it('the branch lists the release, and goes on with the next version and machine version', () => {
  const { root, read, versions } = copyOfFiles()
  addRelease(root, release)
  const [machine, nextMachine] = [MACHINE_VERSION, MACHINE_VERSION + 1]
  expect(versions()).toEqual(Array(4).fill(`${next}-dev`))
  expect(read('wire/machine-version.ts')).toContain(`const MACHINE_VERSION = ${nextMachine}\n`)
  expect(read('wire/machine-version.ts')).toContain(`const MACHINE_VERSION_MIN = ${machine}\n`)
  expect(read('wire/release.ts')).toContain(`RELEASE = '${next}'\nexport const PREVIOUS_RELEASE = '${version}'\n`)
  expect(read('test/releases/releases.ts')).toContain(
    `'0123abcd', version: '${version}', machineVersion: ${machine} },\n]`,
  )
  expect(read('docs/PROTOCOL.md')).toContain(`| machine | ${machine} | ${version} | \`feedbeef\` |`)
  expect(read('docs/PROTOCOL.md')).toContain(`| machine | ${nextMachine} | none yet | none yet |`)
  expect(read('docs/PROTOCOL.md')).toContain(`, and ${version} is \`0123abcd\`.`)
  expect(read('docs/operations/upgrade.md')).toContain(` ${version} | Unreleased |`)
  expect(read('docs/operations/upgrade.md')).toContain(` ${machine} | ${nextMachine} |\n`)
  expect(read('docs/operations/upgrade.md')).toContain(`(../upgrade/${next}.md)`)
  expect(read(`docs/upgrade/${next}.md`)).toContain(`machine version ${nextMachine}.`)
})

it("the changelog's entries from after the released commit stay unreleased", () => {
  const { root, read } = copyOfFiles()
  writeFileSync(path.join(root, 'CHANGELOG.md'), changelog('### Added\n\n- A.\n\n### Fixed\n\n- B.\n- C.'))
  addRelease(root, release)
  const released = `## ${version}\n\nCommit \`0123abcd\`.\n\n### Added\n\n- A.\n\n### Fixed\n\n- B.`
  expect(read('CHANGELOG.md')).toBe(changelog(`### Fixed\n\n- C.\n\n${released}`))
})

it('a page without the expected text is named, and no file is changed', () => {
  const { root, versions } = copyOfFiles()
  writeFileSync(path.join(root, 'docs/operations/upgrade.md'), '# Upgrades\n')
  expect(() => addRelease(root, release)).toThrow('docs/operations/upgrade.md has no text')
  expect(versions()[0]).toBe(packageVersion())
  expect(existsSync(path.join(root, `docs/upgrade/${next}.md`))).toBe(false)
})
