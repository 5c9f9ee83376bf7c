/** Updates the files that name the version of the build, or list the releases. test/tidy/releases.test.ts checks them. */
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { ReleaseError } from './programs.ts'

export interface NewRelease {
  readonly commit: string
  readonly version: string
  readonly machineVersion: number
  /** The text of CHANGELOG.md at the commit. */
  readonly changelog: string
  /** The commit that introduced a machine version, if there is one yet. */
  readonly firstCommitOf: (machineVersion: number) => string | undefined
}

const UNRELEASED = /^## Unreleased\n(.*?)(?=^## )/ms
const NOT_YET = 'none yet'

/** Collects changes, so that a file that lacks an expected text leaves all files unchanged. */
class Edits {
  readonly #root: string
  readonly #texts = new Map<string, string>()

  constructor(root: string) {
    this.#root = root
  }

  read(file: string): string {
    return this.#texts.get(file) ?? readFileSync(path.join(this.#root, file), 'utf8')
  }

  set(file: string, text: string): void {
    this.#texts.set(file, text)
  }

  replace(file: string, pattern: RegExp, replacer: (match: string, ...groups: string[]) => string): void {
    const text = this.read(file)
    if (text.search(pattern) === -1) throw new ReleaseError(`${file} has no text that matches ${pattern}.`)
    this.set(file, text.replace(pattern, replacer))
  }

  pages(): string[] {
    const files = readdirSync(path.join(this.#root, 'docs'), { recursive: true, encoding: 'utf8' })
    return ['README.md', ...files.filter((file) => file.endsWith('.md')).map((file) => `docs/${file}`)]
  }

  write(): void {
    for (const [file, text] of this.#texts) writeFileSync(path.join(this.#root, file), text)
  }
}

/** Gives a checkout of the release's commit the plain version, also in the pages that its package contains. */
export function prepareForUsers(root: string, release: NewRelease): void {
  const edits = new Edits(root)
  setVersion(edits, release.version)
  edits.replace('CHANGELOG.md', UNRELEASED, () => sectionOf(release))
  edits.replace('docs/operations/upgrade.md', /\| Unreleased \|/, () => `| ${release.version} |`)
  nameReleaseOfFormats(edits, release)
  edits.write()
}

/** Lists the release, makes it the previous one, and goes on with the next minor version and machine version. */
export function addRelease(root: string, release: NewRelease): void {
  const { commit, version, machineVersion } = release
  const [major, minor] = version.split('.').map(Number)
  const [next, nextMachine] = [`${major}.${minor! + 1}.0`, machineVersion + 1]
  const edits = new Edits(root)
  setVersion(edits, `${next}-dev`)
  const row = `  { release: '${commit}', version: '${version}', machineVersion: ${machineVersion} },\n`
  edits.replace('test/releases/releases.ts', /^\] as const$/m, (end) => row + end)
  edits.replace('wire/machine-version.ts', /(const MACHINE_VERSION = )\d+/, (_, start) => start + nextMachine)
  edits.replace('wire/machine-version.ts', /(const MACHINE_VERSION_MIN = )\d+/, (_, start) => start + machineVersion)
  edits.replace('wire/release.ts', /(const RELEASE = ')[^']+/, (_, start) => start + next)
  edits.replace('wire/release.ts', /(const PREVIOUS_RELEASE = ')[^']+/, (_, start) => start + version)
  edits.replace('docs/internals/STORAGE.md', /(machine version \(3 to )\d+/, (_, start) => start + nextMachine)
  edits.replace('CHANGELOG.md', UNRELEASED, (_, lines) => laterChanges(lines, release) + sectionOf(release))

  nameReleaseOfFormats(edits, release)
  const first = release.firstCommitOf(nextMachine)
  const purpose = 'the same. `node/machine/base/rules.ts` lists the differences'
  const nextRow = `| machine | ${nextMachine} | ${NOT_YET} | ${first ? `\`${first}\`` : NOT_YET} | ${purpose} |\n`
  edits.replace(
    'docs/PROTOCOL.md',
    new RegExp(`^\\| machine \\| ${machineVersion} \\|.*\n`, 'm'),
    (last) => last + nextRow,
  )

  const steps = 'docs/operations/upgrade.md'
  edits.replace(steps, /\| Unreleased \|\n(.*)\n(.*)/, (_, rule, numbers) => {
    return `| ${version} | Unreleased |\n${rule}---|\n${numbers} ${nextMachine} |`
  })
  edits.replace(steps, /\[[\d.]+\]\(\.\.\/upgrade\//, (newest) => `[${next}](../upgrade/${next}.md), ${newest}`)
  const introduction = 'Follow the [rolling upgrade](../operations/upgrade.md#rolling-upgrade).'
  const page = `# Upgrade to ${next}\n\n${introduction} This release has machine version ${nextMachine}.\n`
  edits.set(`docs/upgrade/${next}.md`, page)
  edits.write()
}

function setVersion(edits: Edits, version: string): void {
  for (const file of ['package.json', 'package-lock.json'])
    edits.replace(file, /("name": "meshmq",\s+"version": ")[^"]+/g, (_, start) => start + version)
  const chartVersions = `version: ${version}\nappVersion: ${version}\n`
  edits.replace('deploy/helm/meshmq/Chart.yaml', /^version: .*\n(appVersion: .*\n)?/m, () => chartVersions)
  const tarball = /\b(meshmq(?:-client)?)-\d\S*\.tgz/g
  for (const page of edits.pages())
    if (edits.read(page).search(tarball) >= 0) edits.replace(page, tarball, (_, name) => `${name}-${version}.tgz`)
}

/** In the table of formats, the versions that had no release get this one. */
function nameReleaseOfFormats(edits: Edits, { commit, version, machineVersion, firstCommitOf }: NewRelease): void {
  const file = 'docs/PROTOCOL.md'
  edits.replace(file, new RegExp(`^(\\| [a-z ]+ \\| \\d+ \\| )${NOT_YET}`, 'gm'), (_, start) => start + version)
  edits.replace(file, new RegExp(`^(\\| machine \\| ${machineVersion} \\| \\S+ \\| )[^|]+`, 'm'), (_, start) => {
    return `${start}\`${firstCommitOf(machineVersion)}\` `
  })
  edits.replace(file, /, and ([\d.]+ is `\w+`)\./, (_, last) => `, ${last}, and ${version} is \`${commit}\`.`)
}

function sectionOf({ commit, version, changelog }: NewRelease): string {
  return `## ${version}\n\nCommit \`${commit}\`.\n${UNRELEASED.exec(changelog)![1]}`
}

/** The changelog's entries that were added after the release's commit stay unreleased, under their headings. */
function laterChanges(unreleased: string, { changelog }: NewRelease): string {
  const released = new Set(UNRELEASED.exec(changelog)![1]!.split('\n'))
  const parts = unreleased.split(/^(?=### )/m).flatMap((part) => {
    const lines = part.split('\n')
    const heading = part.startsWith('### ') ? `${lines.shift()}\n\n` : ''
    const added = lines.filter((line) => line !== '' && !released.has(line))
    return added.length === 0 ? [] : [`${heading}${added.join('\n')}\n\n`]
  })
  return `## Unreleased\n\n${parts.join('')}`
}
