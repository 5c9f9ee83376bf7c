/** The downtime that TTLs have counted (state/downtime.ts), in a checkpoint. */
import { flag, integer, real } from './columns.ts'
import { present } from './format/errors.ts'
import { map } from './snapshot-steps.ts'
import { type Sections, table } from './table.ts'

export const downtimeSections = {
  downtime: table({
    columns: { keysMs: real, clockOffsetMs: real, isRestored: flag },
    rows: ({ state: { downtime } }) => (Number.isFinite(downtime.clockOffsetMs) ? [{ ...downtime }] : []),
    restore: (row, { state }) => void Object.assign(state.downtime, row),
  }),
  queueDowntimes: table({
    columns: { queue: integer, ownDowntimeMs: real, queueDowntimeMs: real },
    rows: ({ queues }) =>
      map(queues, ({ id, backlog: { ownDowntimeMs, queueDowntimeMs } }) =>
        ownDowntimeMs === 0 ? undefined : { queue: id, ownDowntimeMs, queueDowntimeMs },
      ),
    restore: ({ queue, ...times }, { queues }) =>
      void Object.assign(present(queues.get(queue), 'queue').backlog, times),
  }),
  higherClockOffsets: table({
    columns: { offsetMs: real, untilMs: real },
    rows: ({ state: { downtime } }) => downtime.higherOffsets,
    restore: (row, { state }) => void state.downtime.higherOffsets.push(row),
  }),
} satisfies Sections
