/** The policies in a checkpoint, the policies that each object has, and the objects that wait for an update. */
import { parseJson } from '../../../wire/guards.ts'
import { policyProblem } from '../../../wire/model/policies/policy.ts'
import { Regex } from '../../../wire/model/policies/regex.ts'
import { type PolicyHolder, policyHolderOf } from '../lifecycle/policies.ts'
import { AppliedPolicies } from '../state/policies/applied.ts'
import { EXCHANGE_MARK } from '../state/policies/pending.ts'
import { compiledPolicyOf, type StoredPolicy } from '../state/policies/table.ts'
import type { State } from '../state/state.ts'
import { byName, type Column, real, text } from './columns.ts'
import { CheckpointFormatError, ensure, present } from './format/errors.ts'
import type { Restoration } from './restore.ts'
import { concat, map } from './snapshot-steps.ts'
import { type Sections, table } from './table.ts'

/** The policies restored so far, in stored order. Queues, streams and exchanges refer to them by position. */
const restored = new WeakMap<Restoration, StoredPolicy[]>()

const policyJson: Column<StoredPolicy> = {
  store: (policy) => () => JSON.stringify(policy),
  read: (from) => readPolicy(from.text()),
}

/**
 * A column for the policy of a queue, stream or exchange: the policy's row number, or empty for no policy. An object
 * that awaits an update may still have a replaced or removed policy, which has no row and is stored as JSON.
 */
const reference: Column<number | StoredPolicy | undefined, StoredPolicy | undefined> = {
  store: (value) => (value === undefined ? '' : () => JSON.stringify(value)),
  read(from, into) {
    const stored = from.text()
    if (stored === '') return undefined
    return stored.startsWith('{') ? readPolicy(stored) : present(restored.get(into)?.[Number(stored)], 'policy')
  },
}

export const policySections = {
  policies: table({
    columns: { stored: policyJson },
    rows: ({ state }) => state.policies.all(),
    restore({ stored }, into) {
      const regex = Regex.compile(stored.pattern)
      if (typeof regex === 'string') throw new CheckpointFormatError(`the pattern of a policy is invalid: ${regex}`)
      ensure(into.state.policies.get(stored) === undefined, `the policy '${stored.policy}' is there twice`)
      into.state.policies.set(compiledPolicyOf(stored, regex))
      restored.getOrInsert(into, []).push(stored)
    },
  }),
  appliedPolicies: table({
    columns: {
      holder: byName('queue, stream or exchange', (key, state) => policyHolderOf(state, key)),
      policy: reference,
      operator: reference,
    },
    rows: ({ state }) => appliedRows(state),
    restore({ holder, policy, operator }) {
      holder.policies = new AppliedPolicies(policy, operator)
    },
  }),
  pendingPolicies: table({
    columns: { key: text, dueMs: real },
    rows: ({ state }) => map(state.policies.pending, (key) => ({ key, dueMs: state.policyUpdate.atMs })),
    restore({ key, dueMs }, { state }) {
      state.policies.pending.add(key)
      state.timers.setNoLater(state.policyUpdate, dueMs)
    },
  }),
} satisfies Sections

function appliedRows({ policies, queues, streams, exchanges }: State) {
  if (policies.count + policies.pending.size === 0) return []
  const numbers = new Map(policies.all().map(({ stored }, row) => [stored, row]))
  const referenceTo = (policy: StoredPolicy | undefined) => policy && (numbers.get(policy) ?? policy)
  const rowsOf = (mark: string, holders: Iterable<PolicyHolder>) =>
    map(holders, ({ name, policies: applied }) => {
      if (applied === undefined) return undefined
      return {
        holder: { name: mark + name },
        policy: referenceTo(applied.policy),
        operator: referenceTo(applied.operator),
      }
    })
  // Sort by name, since a replica that was restored from a checkpoint has its exchanges in another order.
  const sorted = [...exchanges].filter((each) => each.policies).sort((a, b) => (a.name < b.name ? -1 : 1))
  return concat(rowsOf('', queues.values()), rowsOf('', streams.values()), rowsOf(EXCHANGE_MARK, sorted))
}

function readPolicy(json: string): StoredPolicy {
  const policy = parseJson(json) as StoredPolicy | undefined
  if (policy === undefined) throw new CheckpointFormatError('a policy is not JSON')
  const problem = typeof policy?.targets === 'object' ? policyProblem(policy) : 'it has no targets'
  ensure(problem === undefined, `a policy is invalid: ${problem}`)
  return policy
}
