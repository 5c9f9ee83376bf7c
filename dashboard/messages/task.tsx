/** Shows the task of a job framework that a message holds. */
import type { ComponentChildren } from 'preact'
import { useEffect, useMemo, useState } from 'preact/hooks'
import { findTask } from '../../client/admin/tasks.ts'
import { rqJobKeyOf, type Task, type TaskMessage, taskOf } from '../../wire/frameworks/task.ts'
import { useClient } from '../session.ts'

/** The task of RQ arrives later than the message, since it is in another key. That key is read once. */
export function useTask(queue: string, message: TaskMessage): Task | undefined {
  const { admin } = useClient()
  const key = rqJobKeyOf(queue, message)
  const [read, setRead] = useState<{ readonly key: string; readonly task: Task | undefined } | undefined>(undefined)
  useEffect(() => {
    if (key !== undefined) void findTask(admin, queue, message).then((task) => setRead({ key, task }))
  }, [key])
  const own = useMemo(() => taskOf(message), [message])
  return read?.key === key && read !== undefined ? read.task : own
}

/** Renders the task as a call, or else the children. */
export function TaskOr({ task, children }: { readonly task: Task | undefined; readonly children?: ComponentChildren }) {
  if (task === undefined) return <>{children}</>
  return (
    <>
      <span class="badge">{task.framework}</span>{' '}
      <code>
        <b>{task.name}</b>({task.arguments ?? '…'})
      </code>
    </>
  )
}
