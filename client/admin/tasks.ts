/** Finds the task of a job framework in a message, for the dashboard and the CLI. */
import { rqJobKeyOf, rqTaskOf, type Task, type TaskMessage, taskOf } from '../../wire/frameworks/task.ts'
import type { Admin } from './admin.ts'

/** Like `taskOf`, but also finds the tasks of RQ, for which it reads a Redis key. `queue` is where the message is from. */
export async function findTask(admin: Admin, queue: string, message: TaskMessage): Promise<Task | undefined> {
  const name = rqJobKeyOf(queue, message)
  if (name === undefined) return taskOf(message)
  // The message is still worth showing if the user may not read the job.
  const job = await admin.redisKey(name).catch(() => undefined)
  return job && rqTaskOf(new Map(job.elements.map(({ label, value }) => [label, value])))
}
