/**
 * The checkpoint sections for queues and streams that several protocols share. They record which settings are only a
 * protocol's defaults, and which clients are registered as readers of each stream.
 */
import type { DefaultName } from '../../../wire/model/protocol-defaults.ts'
import type { Queue, Stream } from '../state/state.ts'
import { byId, byName, integer, joined, settings, streamByName, text } from './columns.ts'
import { concat, flatMap, map } from './snapshot-steps.ts'
import { type Sections, table } from './table.ts'

export const sharingSections = {
  streamDeclarations: table({
    columns: { stream: streamByName, settings },
    rows: ({ state }) =>
      map(state.streams.values(), (stream) => stream.amqp && { stream, settings: { amqp: stream.amqp } }),
    restore({ stream, settings }) {
      stream.amqp = settings.amqp
    },
  }),
  protocolDefaults: table({
    columns: {
      owner: byName('queue or stream', (name, { queues, streams }) => queues.get(name) ?? streams.get(name)),
      protocol: text,
      names: joined<DefaultName>(','),
    },
    rows: ({ state: { queues, streams } }) =>
      map(
        concat<Queue | Stream>(queues.values(), streams.values()),
        (owner) => owner.defaults && { ...owner.defaults, owner },
      ),
    restore({ owner, ...defaults }) {
      owner.defaults = defaults
    },
  }),
  streamReaders: table({
    columns: {
      name: text,
      session: byId('session', (id, { state }) => state.sessions.get(id)),
      number: integer,
      stream: integer,
    },
    rows: ({ state }) =>
      flatMap(state.sessions.values(), (session) =>
        map(session.streamReaders ?? [], ([number, reader]) => ({ ...reader, session, number })),
      ),
    restore({ session, number, ...reader }) {
      session.streamReaders ??= new Map()
      session.streamReaders.set(number, reader)
    },
  }),
} satisfies Sections
