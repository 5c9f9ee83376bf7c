/** The boots of nodes and the sessions of clients in a checkpoint. */
import { isErrorCode } from '../../../wire/errors.ts'
import type { OutcomeNotice } from '../../../wire/frames/session.ts'
import { InvariantError } from '../base/invariant-error.ts'
import { BootState, Session } from '../state/state.ts'
import { bootByRow, computed, fieldsOf, flag, integer, real, sessionById, since, text, timer } from './columns.ts'
import type { ChunkReader } from './format/chunk-reader.ts'
import type { ChunkWriter } from './format/chunk-writer.ts'
import { addNew, CheckpointFormatError } from './format/errors.ts'
import { ListRows, TABLE_WORK } from './rows.ts'
import { flatMap, map } from './snapshot-steps.ts'
import { type Sections, table } from './table.ts'

const bootColumns = fieldsOf<BootState>()(
  {
    node: text,
    bootId: integer,
    isLatest: computed(flag, (boot, state) => state.boots.get(boot.node) === boot),
    lost: flag,
    voidBelow: real,
    voidAtMs: real,
    heapBytes: since(8, integer, 0),
  },
  ['sessions', 'openings'],
)

const sessionColumns = fieldsOf<Session>()(
  {
    name: text,
    protocol: since(6, text, ''),
    id: integer,
    isAlive: computed(flag, ({ id }, state) => state.sessions.has(id)),
    leaseMs: integer,
    detachGraceMs: integer,
    lastSequence: integer,
    seen: integer,
    connection: integer,
    lease: timer,
    grace: timer,
    isLocal: since(5, flag, false),
    reportsPositions: since(5, flag, false),
    isTrusted: since(9, flag, false),
    identity: since(10, text, ''),
  },
  ['user', 'outcomes', 'attached', 'consumers', 'listeners', 'exclusiveQueues', 'channels', 'streamReaders', 'open'],
)

export const sessionSections = {
  boots: table({
    columns: bootColumns,
    rows: ({ boots }) => boots,
    restore({ node, bootId, isLatest, ...fields }, { state, boots }) {
      const boot = Object.assign(new BootState(node, bootId), fields)
      boots.push(boot)
      if (isLatest) addNew(state.boots, node, boot)
    },
  }),
  openings: table({
    columns: { boot: bootByRow, nonce: integer, session: integer },
    rows: ({ boots }) =>
      flatMap(boots, ({ openings }, boot) => map(openings, ([nonce, session]) => ({ boot, nonce, session }))),
    restore: ({ boot, nonce, session }) => boot.openings.set(nonce, session),
  }),
  sessions: table({
    columns: sessionColumns,
    rows: ({ sessions }) => sessions,
    restore({ id, name, isAlive, leaseMs, detachGraceMs, connection, lease, grace, ...fields }, into) {
      const session = new Session(id, name, leaseMs, detachGraceMs, connection, into.sessionUsers.get(id))
      Object.assign(session, fields)
      into.state.timers.setNoLater(session.lease, lease)
      into.state.timers.setNoLater(session.grace, grace)
      addNew(into.sessions, id, session)
      if (isAlive) into.state.sessions.set(id, session)
    },
  }),
  /** Which sessions are attached to each boot. The rows keep the order of attachment, which is that of the epochs. */
  attachments: table({
    columns: { boot: bootByRow, session: sessionById, epoch: integer },
    rows: ({ boots }) =>
      flatMap(boots, ({ sessions }, boot) =>
        map(sessions, (session) => ({ boot, session, epoch: session.attached!.to.epoch })),
      ),
    restore({ boot, session, epoch }) {
      session.attached = { to: { session: session.id, node: boot.node, bootId: boot.bootId, epoch }, boot }
      boot.sessions.add(session)
    },
  }),
  outcomes: {
    snapshot: ({ sessions }) =>
      map(sessions, ({ id, outcomes }) => {
        if (outcomes.size === 0) return undefined
        // Outcomes are immutable, so a shallow copy of the list is a safe snapshot for later encoding.
        const list = [...outcomes.values()]
        return new ListRows([id], list.length, (row) => list[row]!, writeOutcome)
      }),
    restore(from, rows, into) {
      const session = sessionById.read(from, into)
      for (let row = 0; row < rows; row++) {
        const outcome = readOutcome(from)
        addNew(session.outcomes, outcome.sequence, outcome)
      }
      into.state.outcomes += rows
    },
  },
  listeners: table({
    columns: { pattern: text, id: integer, session: sessionById },
    rows: ({ sessions }) => flatMap(sessions, ({ listeners }) => listeners.values()),
    restore(listening, { state }) {
      addNew(listening.session.listeners, listening.id, listening)
      state.usage.responders.add(listening.session.user, 1)
      state.listening.add(listening.pattern, listening)
    },
  }),
} satisfies Sections

function writeOutcome(out: ChunkWriter, { sequence, code, message = '', result = {} }: OutcomeNotice): void {
  out.number(sequence)
  out.text(code ?? '')
  out.text(message)
  const fields = Object.entries(result)
  out.number(fields.length)
  for (const [name, value] of fields) {
    if (typeof value !== 'number') throw new InvariantError(`the result '${name}' is no number`)
    out.text(name)
    out.number(value)
  }
  out.count(TABLE_WORK)
}

function readOutcome(from: ChunkReader): OutcomeNotice {
  const sequence = from.integer()
  const code = from.text()
  const message = from.text()
  const fields = from.integer()
  const result: Record<string, number> = {}
  for (let field = 0; field < fields; field++) result[from.text()] = from.number()
  if (code === '') return { sequence, result }
  if (!isErrorCode(code)) throw new CheckpointFormatError(`'${code}' is no code of an outcome`)
  return { sequence, code, message, ...(fields > 0 && { result }) }
}
