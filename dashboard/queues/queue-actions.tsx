/** The operator's actions on a queue: send, pause, resume, move, purge and delete. */

import type { QueueStats } from '../../client/browser.ts'
import { DEAD_LETTERS } from '../../wire/model/names.ts'
import { unreadOf } from '../../wire/model/queue-stats.ts'
import { counted } from '../format.ts'
import { SendToQueue } from '../messages/publish.tsx'
import { Action } from '../parts/action.tsx'
import { nameIn, TextField } from '../parts/fields.tsx'
import { UseWarning } from '../parts/use-warning.tsx'
import { useMay } from '../permissions.ts'
import { linkTo } from '../route.ts'
import { useClient } from '../session.ts'

interface QueueActionsProps {
  readonly queue: QueueStats
  readonly isProtected: boolean
}

export function QueueActions({ queue: stats, isProtected }: QueueActionsProps) {
  const { queue: name, ready, delayed, unsettled, blocked = 0, consumers } = stats
  // If a stream group has a TTL, Move leaves its unread messages in the stream, since fetching starts their TTL.
  const staying = stats.ttlMs === undefined ? 0 : unreadOf(stats)
  const stayingNote = staying > 0 ? ` This leaves ${counted(staying, 'unread message')} in the stream.` : ''
  const flowNote =
    blocked > 0 ? ' The waiting descendants of its blocked jobs are deleted too, also in other queues.' : ''
  const may = useMay()
  const mayManage = may('manage') || may('delete', name)
  const queue = useClient().queue(name)
  const resume = async () => {
    await queue.resume()
    return 'The queue is resumed.'
  }
  const pause = async () => {
    await queue.pause()
    return 'The queue is paused.'
  }
  const move = async (values: FormData) => {
    const to = nameIn(values, 'to')
    const moved = await queue.move({ to, unread: unreadOf(stats) > staying })
    return `${counted(moved, 'message')} moved to ${to}.`
  }
  const purge = async () => {
    const purged = await queue.purge()
    return `${counted(purged.ready + purged.delayed + (purged.blocked ?? 0), 'message')} deleted.`
  }
  const remove = async () => {
    // The deletion succeeds without a queue, but this query says that it is gone.
    await queue.stats({ consistent: true })
    await queue.delete()
    location.hash = linkTo('queues')
    return `The queue ${name} is deleted.`
  }
  return (
    <p class="buttons">
      <SendToQueue queue={name} />
      {mayManage && stats.paused && (
        <Action label="Resume" question="The queue delivers messages again." run={resume} />
      )}
      {mayManage && !stats.paused && (
        <Action
          label="Pause"
          question="The queue delivers no messages until it is resumed. It still accepts new ones."
          run={pause}
        />
      )}
      {may('read', name) && may('write') && (
        <Action
          label="Move messages"
          isLive
          question={`Moves ${counted(ready - staying, 'ready message')} of ${name} to the end of another queue.${stayingNote}`}
          fields={<TextField label="Queue to move to" name="to" isRequired />}
          run={move}
        />
      )}
      {!isProtected && (may('manage') || may('configure', name)) && (
        <Action
          label="Purge"
          isLive
          isDangerous
          question={`Permanently deletes ${counted(ready + delayed + blocked, 'message')} in ${name}. Messages in flight stay.${flowNote}`}
          run={purge}
        />
      )}
      {!isProtected && mayManage && name !== DEAD_LETTERS && (
        <Action
          label="Delete queue"
          isLive
          isDangerous
          question={`Permanently deletes ${name} with ${counted(ready + delayed + unsettled + blocked, 'message')}, and cancels ${counted(consumers, 'consumer')}.${flowNote}`}
          fields={<UseWarning name={name} />}
          run={remove}
        />
      )}
    </p>
  )
}
