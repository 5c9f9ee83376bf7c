/** The versions, clocks and totals of the machine in a checkpoint, its deferred work, its limits, its memory alarm, and the adapters' endpoints. */

import { FIRST_MACHINE_VERSION, MACHINE_VERSION } from '../../../wire/machine-version.ts'
import { LIMIT_NAMES, type LimitName, limitProblem } from '../../../wire/model/cluster-limits.ts'
import { TERMS_KEPT_MAX } from '../../../wire/model/links/term-history.ts'
import { BootState, totalNames, type Work, type WorkType, workSubjects } from '../state/state.ts'
import { integer, oneOf, optional, real, since, text } from './columns.ts'
import { CHECKPOINT_VERSION } from './format/chunk.ts'
import type { ChunkWriter } from './format/chunk-writer.ts'
import { addNew, ensure, present } from './format/errors.ts'
import { ListRows, TABLE_WORK } from './rows.ts'
import { map } from './snapshot-steps.ts'
import { type Sections, table } from './table.ts'

export const machineSections = {
  /**
   * The section with versions, clocks, totals and terms. It is encoded by hand and not with `table`, since the machine
   * version in its only row determines which columns follow.
   */
  machine: {
    snapshot({ state, group }) {
      const { machineVersion, timeMs, wallMs, clockMs, appliedIndex, totals, rules } = state
      const clocks = rules.hasClock ? [timeMs, wallMs, clockMs] : [timeMs, wallMs]
      const row = [CHECKPOINT_VERSION, machineVersion, group, ...clocks, appliedIndex]
      for (const name of totalNames(state)) row.push(totals[name])
      if (rules.recordsTerms) row.push(state.terms.length)
      for (const { term, firstMs, lastMs, lastIndex } of state.terms) row.push(term, firstMs, lastMs, lastIndex)
      const write = (out: ChunkWriter) => {
        for (const number of row) out.number(number)
        out.count(TABLE_WORK)
      }
      return [new ListRows([], 1, () => row, write)]
    },
    restore(from, rows, into) {
      const { state } = into
      const version = from.integer()
      ensure(version === CHECKPOINT_VERSION, `version ${version} of checkpoints is unknown`)
      const machine = from.integer()
      ensure(
        machine >= FIRST_MACHINE_VERSION && machine <= MACHINE_VERSION,
        `version ${machine} of the machine is unknown`,
      )
      ensure(rows === 1, 'the machine is there twice')
      state.machineVersion = machine
      into.group = from.integer()
      state.timeMs = from.number()
      state.wallMs = from.number()
      state.clockMs = state.rules.hasClock ? from.number() : state.wallMs
      state.appliedIndex = from.integer()
      for (const name of totalNames(state)) state.totals[name] = from.integer()
      const terms = state.rules.recordsTerms ? from.integer() : 0
      ensure(terms <= TERMS_KEPT_MAX, 'there are too many terms')
      for (let i = 0; i < terms; i++) {
        state.terms.push({
          term: from.integer(),
          firstMs: from.number(),
          lastMs: from.number(),
          lastIndex: from.integer(),
        })
      }
    },
  },
  /**
   * The queue of deferred work. `subject` identifies what an item works on: a boot by its row number, or a consumer,
   * queue or session by its id.
   */
  work: table({
    columns: { type: oneOf(Object.keys(workSubjects) as WorkType[], 'type of work'), subject: integer },
    rows: ({ state, boots }) =>
      map(state.work, ({ type, about }) => ({
        type,
        subject: about instanceof BootState ? boots.indexOf(about) : about.id,
      })),
    restore({ type, subject }, into) {
      const kind = workSubjects[type]
      const about = kind === 'boot' ? into.boots[subject] : into[`${kind}s`].get(subject)
      into.state.work.push({ type, about: present(about, kind) } as Work)
    },
  }),
  limits: table({
    columns: { name: text, value: integer },
    rows: ({ state }) =>
      map(LIMIT_NAMES, (name) => (state.limits.has(name) ? { name, value: state.limits.get(name)! } : undefined)),
    restore({ name, value }, { state }) {
      ensure(limitProblem(name, value) === undefined, 'a limit is invalid')
      state.limits.set(name as LimitName, value)
    },
  }),
  residentPrefixes: table({
    columns: { lines: text },
    rows: ({ state }) => (state.residentPrefixes === undefined ? [] : [{ lines: state.residentPrefixes.join('\n') }]),
    restore({ lines }, { state }) {
      state.residentPrefixes = lines === '' ? [] : lines.split('\n')
    },
  }),
  protectedPatterns: table({
    columns: { pattern: text },
    rows: ({ state }) => state.protectedPatterns.map((pattern) => ({ pattern })),
    restore({ pattern }, { state }) {
      state.protectedPatterns = [...state.protectedPatterns, pattern]
    },
  }),
  lastBackup: table({
    columns: { atMs: optional(real, -1), restoredAtMs: since(10, optional(real, -1), undefined) },
    rows: ({ state: { lastBackupMs: atMs, restoredAtMs } }) =>
      (atMs ?? restoredAtMs) === undefined ? [] : [{ atMs, restoredAtMs }],
    restore({ atMs, restoredAtMs }, { state }) {
      state.lastBackupMs = atMs
      state.restoredAtMs = restoredAtMs
    },
  }),
  memoryLevels: table({
    columns: { node: text, level: oneOf(['high', 'critical'] as const, 'memory level') },
    rows: ({ state }) => [...state.memory.nodes].map(([node, level]) => ({ node, level })),
    restore: ({ node, level }, { state }) => state.memory.setNode(node, level),
  }),
  memoryAlarm: table({
    columns: { changedMs: real, sessionsMax: real, consumersMax: real, redisKeysMax: real, residentGrowth: real },
    rows: ({ state: { memory } }) => (memory.isRaised ? [memory] : []),
    restore: (row, { state }) => void Object.assign(state.memory, row),
  }),
  failingQueues: table({
    columns: { queue: integer, failures: integer },
    rows: ({ state }) => map(state.memory.failures, ([queue, failures]) => ({ queue, failures })),
    restore: ({ queue, failures }, { state }) => addNew(state.memory.failures, queue, failures),
  }),
  recentPops: table({
    columns: { user: text, poppedMs: real },
    rows: ({ state }) => map(state.memory.popsMs, ([user, poppedMs]) => ({ user, poppedMs })),
    restore: ({ user, poppedMs }, { state }) => addNew(state.memory.popsMs, user, poppedMs),
  }),
  endpoints: table({
    columns: { protocol: text, node: text, address: text, bootId: integer, number: integer },
    rows: ({ state }) => state.endpoints,
    restore: (endpoint, { state }) => state.endpoints.put(endpoint),
  }),
} satisfies Sections
