/**
 * Recognizes the keys of job frameworks, and chooses the form of each list and stream in meshmq. Redis clients see the
 * same content in every form, so a wrong guess loses nothing.
 */
import { Refusal } from './connection.ts'
import { type Key, rowsOf } from './read.ts'
import type { Bytes } from './resp.ts'
import type { Database } from './server.ts'

/**
 * `left` and `right` make a queue or stream on disk. The first push into a list decides which end is the back of its
 * queue, so it must use the end at which the framework's producers push. A `resident` key is in memory, where scripts
 * can use it without a conversion.
 */
export type Form = 'left' | 'right' | 'resident'

interface Rule {
  readonly framework: string
  readonly name?: RegExp
  readonly type?: string
  /** A text in the first element. */
  readonly content?: string
  /** Another key that must exist, as the replacement for the match of `name`. It confirms names that are common. */
  readonly sibling?: string
  readonly form?: Form
}

const BULL = 'BullMQ or Bull'
const BULL_KEY = /:(?:wait|paused|active|events|metrics:\w+:data)$/

/** The first rule that matches decides. */
const rules: readonly Rule[] = [
  { framework: 'Celery', type: 'list', content: '"delivery_tag"', form: 'left' },
  { framework: 'Celery', name: /_kombu\.binding\.|celery-task-meta-/ },
  { framework: 'Sidekiq', name: /\bqueue:/, type: 'list', content: '"jid"', form: 'left' },
  { framework: 'Sidekiq', name: /\b(?:retry|schedule|dead)$/, type: 'zset', content: '"jid"' },
  { framework: 'huey', name: /\bhuey\.redis\./, type: 'list', form: 'left' },
  { framework: 'huey', name: /\bhuey\.(?:redis|schedule|results)\./ },
  { framework: 'RQ', name: /\brq}?:results:/, form: 'resident' },
  { framework: 'RQ', name: /\brq}?:(?:queue|job):/, form: 'right' },
  { framework: 'Laravel', name: /queues:/, type: 'list', content: '"displayName"', form: 'resident' },
  { framework: 'Laravel', name: /:notify$(?<=queues:.*:notify)/, type: 'list', form: 'resident' },
  { framework: 'Asynq', name: /^asynq:\{/, form: 'resident' },
  { framework: 'arq', name: /^arq:/ },
  { framework: BULL, name: BULL_KEY, sibling: ':id', form: 'resident' },
  { framework: BULL, name: BULL_KEY, sibling: ':meta', form: 'resident' },
  { framework: BULL, name: /:logs$/, type: 'list', sibling: '', form: 'resident' },
  { framework: 'Dramatiq', name: /^dramatiq-results:/, form: 'resident' },
  { framework: 'Dramatiq', name: /$/, type: 'list', sibling: '.msgs', form: 'resident' },
]

export async function classify({ connection }: Database, key: Key): Promise<{ framework?: string; form: Form }> {
  const { name } = key
  // A list with a TTL belongs to a single job or request. There may be far more of them than a cluster has queues.
  const byDefault = key.type === 'list' && Number.isFinite(key.deadline) ? 'resident' : 'right'
  for (const { framework, name: pattern, type, content, sibling, form = byDefault } of rules) {
    if ((type !== undefined && type !== key.type) || pattern?.test(name) === false) continue
    if (content !== undefined && !rowsOf(key.firstPage)[0]?.[0]?.includes(content)) continue
    if (sibling !== undefined && !(await exists(name.replace(pattern!, sibling)))) continue
    return { framework, form: key.hasGroups ? 'right' : form }
  }
  return { form: byDefault }

  /** A user may lack the permission for the other key. */
  function exists(other: Bytes): Promise<unknown> {
    return connection.call('EXISTS', other).catch((error) => (error instanceof Refusal ? 0 : Promise.reject(error)))
  }
}
