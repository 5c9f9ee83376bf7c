/** One Redis key, with a page of its content. */

import type { RedisElement, RedisKeyContent } from '../../client/browser.ts'
import { RawClient } from '../../client/raw/index.ts'
import { attemptsOf, isJob, timeOfJobField, tracesOfJobField } from '../../wire/frameworks/bullmq.ts'
import { bytes, count, duration, moment } from '../format.ts'
import { TaskOr, useTask } from '../messages/task.tsx'
import type { PageProps } from '../page.ts'
import { Detail } from '../parts/details.tsx'
import { CursorPager, Table } from '../parts/list.tsx'
import { Failure, Nothing } from '../parts/notice.tsx'
import { SECOND, usePoll } from '../poll.ts'
import { formNames } from '../redis/key-list.tsx'
import { linkTo } from '../route.ts'
import { useClient } from '../session.ts'

const labels: Readonly<Record<string, string>> = { hash: 'Field', list: 'Index', zset: 'Score', stream: 'Id' }

export function RedisKeyPage({ route }: PageProps) {
  const client = useClient()
  const name = route.name!
  const after = route.params.get('after') ?? ''
  const entryId = route.params.get('entry')
  const isAtEntry = after === '' && entryId !== null
  const load = async () => {
    const offset = isAtEntry
      ? await RawClient.of(client).query('entryOffset', { name, entryId })
      : /^\d{1,15}$/.test(after)
        ? Number(after)
        : 0
    return { after, key: await client.admin.redisKey(name, { offset }) }
  }
  const { value, error } = usePoll(load, 3 * SECOND, `${after} ${entryId}`)
  const key = value?.key
  return (
    <>
      <div class="title">
        <h1>{name}</h1>
        {isAtEntry && <a href={linkTo('redis', name)}>Show all</a>}
      </div>
      <Failure error={error} />
      {value !== undefined && key === undefined && <Nothing>There is no such key.</Nothing>}
      {key !== undefined && (
        <>
          <dl class="details">
            <Detail label="Type">{key.type}</Detail>
            <Detail label="Form">{formNames[key.form]}</Detail>
            <Detail label="Length">{key.length !== undefined && count(key.length)}</Detail>
            <Detail label="Size">{key.bytes !== undefined && bytes(key.bytes)}</Detail>
            <Detail label="TTL">{key.ttlMs === undefined ? 'none' : duration(key.ttlMs)}</Detail>
          </dl>
          <h2>Content{isAtEntry && ` from ${entryId} on`}</h2>
          <Content content={key} />
          <CursorPager
            route={route}
            next={value?.after === after ? key.next?.toString() : undefined}
            label="Pages of the content"
          />
        </>
      )}
    </>
  )
}

function Content({ content: { name, type = 'string', form, elements } }: { readonly content: RedisKeyContent }) {
  if (form === 'queue' || form === 'stream') return <a href={linkTo(`${form}s`, name)}>Open the {form}</a>
  if (type === 'string') return <pre>{elements[0]?.value}</pre>
  const label = labels[type]
  const textOf =
    type === 'hash' && isJob(elements.map((element) => element.label))
      ? (element: RedisElement) => jobFieldText(element, elements)
      : ({ value }: RedisElement) => value
  return (
    <div class="elements">
      <Table columns={[...(label === undefined ? [] : [{ label }]), { label: 'Value' }]}>
        {elements.map((element, i) => (
          <Row key={i} name={name} element={{ ...element, value: textOf(element) }} />
        ))}
      </Table>
    </div>
  )
}

function jobFieldText({ label, value }: RedisElement, job: readonly RedisElement[]): string {
  const attempts = attemptsOf((field) => job.find((each) => each.label === field)?.value)
  const ms = timeOfJobField(label, value)
  return ms === undefined
    ? (tracesOfJobField(label, value, attempts)?.join('\n\n') ?? value)
    : `${moment(new Date(ms))} (${value})`
}

function Row({ name, element }: { readonly name: string; readonly element: RedisElement }) {
  const { label, value, isTruncated } = element
  const task = useTask(name, { body: value })
  const text = <pre>{isTruncated ? `${value}…` : value}</pre>
  return (
    <tr>
      {label !== undefined && <td class="name">{label}</td>}
      <td>
        {task === undefined ? (
          text
        ) : (
          <details>
            <summary>
              <TaskOr task={task} />
            </summary>
            {text}
          </details>
        )}
      </td>
    </tr>
  )
}
