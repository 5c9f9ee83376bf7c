/** The dedup ids that unique and debounced jobs hold, in a checkpoint. */
import { flowJobStates } from '../../../../wire/model/flow.ts'
import type { MessageHandle } from '../../../../wire/model/queued-message.ts'
import { JobIds } from '../../state/dedup/job-ids.ts'
import { queueIdOf } from '../../state/dedup/key.ts'
import { flag, integer, oneOf, queueById, since, text } from '../columns.ts'
import { CheckpointFormatError, ensure } from '../format/errors.ts'
import { flatMap, map } from '../snapshot-steps.ts'
import { type Sections, table } from '../table.ts'

export const jobIdSections = {
  jobIds: table({
    columns: {
      queue: queueById,
      name: text,
      session: integer,
      sequence: integer,
      user: text,
      index: integer,
      position: integer,
      state: oneOf(flowJobStates, 'state of a job'),
      /** The location of the job's message in its queue, as JSON. Empty unless debouncing can still replace the job. */
      handle: text,
      /** The ordering key of a debounced job, and where the job waits for a retry. Each is JSON, or empty. */
      key: since(8, text, ''),
      retry: since(8, text, ''),
      isSuperseded: since(8, flag, false),
    },
    rows: ({ state }) =>
      flatMap(state.queues.values(), (queue) =>
        map(
          queue.jobIds ?? [],
          ({ name, session, sequence, user, index, position, state, isSuperseded = false, ...job }) => {
            const [handle, key, retry] = [jsonOf(job.handle), jsonOf(job.key), jsonOf(job.retry)]
            return { queue, name, session, sequence, user, index, position, state, handle, key, retry, isSuperseded }
          },
        ),
      ),
    restore({ queue, name, session, sequence, user, index, position, state: is, ...row }, { state, queues }) {
      ensure(state.rules.hasJobIds, 'a job holds a dedup id before machine version 7')
      queue.jobIds ??= new JobIds(queue, state.dedup.accounts)
      // If a Redis worker has moved the job to a processing list, its original queue may no longer exist.
      const sentTo = queues.get(queueIdOf(name)) ?? { name: '', jobIds: undefined as JobIds | undefined }
      sentTo.jobIds ??= new JobIds(sentTo, state.dedup.accounts)
      const origin = sentTo === queue ? undefined : sentTo.jobIds
      queue.jobIds.add({
        name,
        session,
        sequence,
        user,
        index,
        position,
        state: is,
        handle: readJson<MessageHandle>(row.handle),
        key: readJson<string>(row.key),
        retry: readJson<MessageHandle>(row.retry),
        isSuperseded: row.isSuperseded,
        origin,
      })
    },
  }),
} satisfies Sections

function jsonOf(value: unknown): string {
  return JSON.stringify(value) ?? ''
}

function readJson<T>(json: string): T | undefined {
  try {
    return json === '' ? undefined : (JSON.parse(json) as T)
  } catch {
    throw new CheckpointFormatError('the handle or the key of a debounced job is not JSON')
  }
}
