/** The stored scripts and the conversions in progress, in a checkpoint. Their sources and values precede their rows. */
import { integer, real, text } from '../../checkpoint/columns.ts'
import { addNew, present } from '../../checkpoint/format/errors.ts'
import { map } from '../../checkpoint/snapshot-steps.ts'
import { type Sections, table } from '../../checkpoint/table.ts'
import { ValueRows } from '../../checkpoint/values.ts'
import { residentOf } from './state.ts'

export const residentSections = {
  scriptAndConversionValues: {
    snapshot({ state }) {
      const { scripts, conversions } = residentOf(state)
      const values = [
        ...Array.from(scripts.bySha.values(), ({ source }) => source),
        ...Array.from(conversions.values(), ({ value }) => value),
      ]
      return values.length === 0 ? [] : [new ValueRows(values)]
    },
    restore: (from, rows, { values }) => values.read(from, rows),
  },
  scripts: table({
    columns: { sha: text, user: text, usedMs: real, calls: integer, units: real },
    rows: ({ state }) => residentOf(state).scripts.bySha.values(),
    restore(row, { state, values }) {
      const value = values.take()
      const source = present(typeof value === 'string' ? value : undefined, 'source of a script')
      addNew(residentOf(state).scripts.bySha, row.sha, { ...row, source })
    },
  }),
  conversions: table({
    columns: { name: text, version: text, reservedBytes: real, untilMs: real },
    rows: ({ state }) => map(residentOf(state).conversions, ([name, conversion]) => ({ ...conversion, name })),
    restore({ name, ...row }, { state, values }) {
      const value = values.take()
      state.timers.setNoLater(residentOf(state).conversionExpiry, row.untilMs)
      const isValid = typeof value === 'object' && (value.type === 'list' || value.type === 'stream')
      addNew(residentOf(state).conversions, name, {
        ...row,
        value: present(isValid ? value : undefined, 'converted value'),
      })
    },
  }),
  scriptDigest: table({
    columns: { index: integer, digest: integer },
    rows: ({ state }) => [residentOf(state).scriptDigest].filter(({ index }) => index > 0),
    restore: (row, { state }) => Object.assign(residentOf(state).scriptDigest, row),
  }),
} satisfies Sections
