import { existsSync, readdirSync } from 'node:fs'
import path from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { createVitest } from 'vitest/node'
import { describeFile, foldersByNeed, isolatedFolders, testFiles } from '../tiers.ts'
import { readText } from './sources.ts'

const root = path.resolve(import.meta.dirname, '../..')
const { stagesOf } = await import(path.join(root, 'scripts/check-stages.js'))
const { scripts } = JSON.parse(readText('package.json'))

/** Everything in the repository that is named like a test. */
function namedLikeTests(): string[] {
  return readdirSync(root, { withFileTypes: true })
    .filter((entry) => entry.isDirectory() && !/^(\.|node_modules$|dist|data$)/.test(entry.name))
    .flatMap(({ name }) =>
      readdirSync(path.join(root, name), { recursive: true }).map((file) => path.join(root, name, `${file}`)),
    )
    .filter((file) => /\.(test|spec)\.[cm]?[jt]sx?$/.test(file))
}

it('no project overrides the number of workers that a script asks for', async () => {
  const vitest = await createVitest('test', { root, watch: false, maxWorkers: 3 })
  onTestFinished(() => vitest.close())
  const counts = vitest.projects.map(({ config }) => config.maxWorkers ?? vitest.config.maxWorkers)
  expect(new Set(counts)).toEqual(new Set([3]))
})

/** The need of each stage that runs all files with one. */
function needsOf(isFull: boolean): string[] {
  return stagesOf(isFull, 1).flatMap(({ command }: { command: string }) => {
    const [, script, argument = ''] = /npm (?:run )?(\S+)(?: -- (\S+))?(?: --shard=\S+)?$/.exec(command) ?? []
    return /vitest run --mode +(\S+)/.exec(`${scripts[script!]} ${argument}`)?.[1] ?? []
  })
}

it('every test file is run by a stage of the full check', () => {
  const run = [...new Set(needsOf(true))].flatMap((need) => testFiles.filter((file) => file.need === need))
  // The packaging check runs the tests in these folders with Jest.
  const isForJest = (file: string) => /^(examples.nestjs|test.packaging)\b/.test(path.relative(root, file))
  const others = namedLikeTests().filter((file) => !isForJest(file))
  expect(run.map(({ file }) => path.join(root, file)).toSorted()).toEqual(others.toSorted())
})

it('CI runs the files that need only Node', () => {
  expect(needsOf(false)).toEqual(
    expect.arrayContaining(['sources', 'nothing', 'simulation', 'large-state', 'processes']),
  )
})

it('a file has the need of its innermost folder, unless it names its own', () => {
  expect(describeFile('test/memory/a.test.ts', '').need).toBe('nothing')
  expect(describeFile('test/memory/fill/a.test.ts', '').need).toBe('full-heap')
  expect(describeFile('test/memory/a.test.ts', '// @needs processes\n').need).toBe('processes')
})

it.each([
  ['test/new/a.test.ts', ''],
  ['test/raft/a.test.ts', '// @needs ports\n'],
])('%s belongs to no command if its text is %j', (file, text) => {
  expect(() => describeFile(file, text)).toThrow(`No command runs ${file}`)
})

it('the lists of folders name only folders that exist', () => {
  const folders = [...Object.values(foldersByNeed).flat(), ...isolatedFolders]
  expect(folders.filter((folder) => !existsSync(path.join(root, 'test', folder)))).toEqual([])
})
