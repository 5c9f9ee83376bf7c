/** The state machine's rules for single job frameworks are frozen, and stay in one folder (ADR 64). */
import { createHash } from 'node:crypto'
import { expect, it } from 'vitest'
import { importsOf, isIn, readSources } from './sources.ts'

const FOLDER = 'node/machine/redis/frameworks'
const FRAMEWORK = /celery|kombu|sidekiq|resque|huey|\brq\b|bullmq|dramatiq|laravel|redisson|asynq|\bjid\b/i
/** The counters of keys leave out the registrations of workers, so they need the patterns of `keys.ts`. */
const COUNTERS = ['node/machine/stream/key-directory.ts', 'node/machine/redis/resident/net-change.ts']

const others = [...readSources().values()].filter(
  ({ path }) => (isIn(path, 'node/machine') || isIn(path, 'node/redis-keyspace')) && !isIn(path, FOLDER),
)

it('no other file of the machine or the keyspace names a framework', () => {
  expect(others.length).toBeGreaterThan(100)
  expect(others.filter(({ tree }) => FRAMEWORK.test(tree.text)).map(({ path }) => path)).toEqual([])
})

it('the machine and the keyspace do not use the decoders, so a wrong guess harms only a page', () => {
  const core = [...readSources().values()].filter(
    ({ path }) => isIn(path, 'node/machine') || isIn(path, 'node/redis-keyspace'),
  )
  const importers = core.filter((source) => importsOf(source).some(({ file = '' }) => isIn(file, 'wire/frameworks')))
  expect(importers.map(({ path }) => path)).toEqual([])
})

it('the other files use the rules through their index', () => {
  const inner = (file = '') => isIn(file, FOLDER) && file !== `${FOLDER}/index.ts`
  const importers = others.filter((source) => importsOf(source).some(({ file }) => inner(file)))
  expect(importers.map(({ path }) => path).sort()).toEqual(COUNTERS.toSorted())
})

it('the constants are those of release 0.5.0', () => {
  // The records in test/releases cannot reach the large bounds among them.
  const files = [...readSources().values()].filter(({ path }) => isIn(path, FOLDER))
  const constants = files.flatMap(({ tree }) => tree.text.match(/(?<=\bconst )[A-Z_]+ = [\d/'].*/g) ?? []).sort()
  expect([constants.length, createHash('sha1').update(constants.join()).digest('hex')]).toEqual([
    42,
    '9aaa47786372416e9feacaa54b95e1e56eb24a7f',
  ])
})
