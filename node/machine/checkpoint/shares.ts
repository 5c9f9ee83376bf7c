/** The allowances of customers (state/usage/shares.ts), and the keys that share their turns, in a checkpoint. */
import { QUOTAS } from '../../../wire/model/quotas.ts'
import { integer, queueById, text } from './columns.ts'
import { ensure, present } from './format/errors.ts'
import { flatMap } from './snapshot-steps.ts'
import { type Sections, table } from './table.ts'

export const shareSections = {
  allowances: table({
    columns: { customer: text, quota: integer, amount: integer, limit: integer },
    rows: ({ state: { usage } }) =>
      flatMap([...usage.allowances.keys()].sort(), (customer) =>
        QUOTAS.map((name, quota) => {
          const allowance = usage.allowances.get(customer)![name]
          return allowance && { customer, quota, ...allowance }
        }),
      ),
    restore({ customer, quota, ...allowance }, { state }) {
      state.usage.allowances.getOrInsert(customer, {})[present(QUOTAS[quota], 'quota')] = allowance
    },
  }),
  customerKeys: table({
    columns: { key: text, customer: text, queue: queueById, turn: integer },
    *rows({ state }) {
      for (const queue of state.queues.values()) {
        yield undefined
        for (const each of queue.backlog.keyed?.customerKeys() ?? []) yield each && { ...each, queue }
      }
    },
    restore({ key, customer, queue, turn }) {
      ensure(queue.backlog.keyed?.restoreCustomer(key, customer, turn) === true, "a customer's key is not in use")
    },
  }),
} satisfies Sections
