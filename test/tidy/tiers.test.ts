import { readdirSync } from 'node:fs'
import path from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { createVitest } from 'vitest/node'
import { durations, staleNames, testFiles, tierOf } from '../tiers.ts'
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

it('every test file is run by exactly one stage of the full check', () => {
  const tiers = stagesOf(true).flatMap(({ command }: { command: string }) => {
    const script = scripts[/npm (?:run )?(\S+)(?: -- --shard=1\/\d+)?$/.exec(command)?.[1] ?? '']
    return /vitest run --mode (\S+)/.exec(script)?.[1] ?? []
  })
  const run = tiers.flatMap((tier: string) => testFiles.filter((file) => tierOf(file) === tier))
  // The packaging check runs the tests in these folders with Jest.
  const isForJest = (file: string) => /^(examples.nestjs|test.packaging)\b/.test(path.relative(root, file))
  const others = namedLikeTests().filter((file) => !isForJest(file))
  expect(run.map((file: string) => path.join(root, file)).toSorted()).toEqual(others.toSorted())
})

it('the lists of test files name only files that exist', () => {
  expect([...staleNames(), ...Object.keys(durations).filter((file) => !testFiles.includes(file))]).toEqual([])
})
