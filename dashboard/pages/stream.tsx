/** One stream: its stats and settings, its partitions, its messages, and its deletion. */

import type { StreamStats } from '../../client/browser.ts'
import { VALUE_STORE } from '../../wire/model/names.ts'
import { policyText } from '../../wire/model/policies/policy.ts'
import { bytes, count, counted, exactBytes } from '../format.ts'
import { isNotFound } from '../not-found.ts'
import type { PageProps } from '../page.ts'
import { Action } from '../parts/action.tsx'
import { Detail } from '../parts/details.tsx'
import { type Column, listOptions, Pager, Table } from '../parts/list.tsx'
import { Failure, Nothing } from '../parts/notice.tsx'
import { ProtectedBadge, ProtectionNote, useProtection } from '../parts/protection.tsx'
import { Stats } from '../parts/stats.tsx'
import { Time } from '../parts/time.tsx'
import { UseWarning } from '../parts/use-warning.tsx'
import { useMay } from '../permissions.ts'
import { SECOND, usePoll } from '../poll.ts'
import { linkTo, type Route } from '../route.ts'
import { useClient } from '../session.ts'
import { RecordBrowser } from '../streams/record-browser.tsx'
import { retentionText } from '../streams/retention-text.ts'
import { StoreValues } from '../streams/store-values.tsx'
import { StreamGroups } from '../streams/stream-groups.tsx'

const columns: readonly Column[] = [
  { label: 'Partition' },
  { label: 'First offset', isNumber: true },
  { label: 'Next offset', isNumber: true },
  { label: 'Messages', isNumber: true, isMinor: true },
  { label: 'Size', isNumber: true },
]

interface StreamProps {
  /**
   * The route of the page. Its parameter `partition` selects the partition whose messages are shown, and `offset` the
   * page of the list of partitions.
   */
  readonly route: Route
  readonly stream: StreamStats
}

export function StreamPage({ route }: PageProps) {
  const client = useClient()
  const may = useMay()
  const name = route.name!
  const { value: stats, error } = usePoll(() => client.stream(name).stats(), SECOND)
  const pattern = useProtection()({ name })
  return (
    <>
      <div class="title">
        <h1>{name}</h1>
        <ProtectedBadge pattern={stats && pattern} />
        <p class="buttons">
          {stats !== undefined &&
            pattern === undefined &&
            name !== VALUE_STORE &&
            (may('manage') || may('delete stream', stats.stream)) && <DeleteStream stream={stats} />}
        </p>
      </div>
      <ProtectionNote pattern={stats && pattern} />
      {isNotFound(error) ? <Nothing>There is no such stream.</Nothing> : <Failure error={error} />}
      {name === VALUE_STORE && (
        <p class="notice">
          This store holds the <a href={linkTo('redis')}>keys of Redis clients</a>.
        </p>
      )}
      {stats !== undefined && <Contents route={route} stream={stats} />}
    </>
  )
}

function DeleteStream({ stream: { stream: name, messages, delayed } }: Pick<StreamProps, 'stream'>) {
  const client = useClient()
  const remove = async () => {
    // The deletion succeeds without a stream, but this query says that it is gone.
    await client.stream(name).stats({ consistent: true })
    await client.stream(name).delete()
    location.hash = linkTo('streams')
    return `The stream ${name} is deleted.`
  }
  const question = `Permanently deletes ${name} with ${counted(messages + delayed, 'message')}, and its groups. Its readers fail.`
  return (
    <Action
      label="Delete stream"
      isLive
      isDangerous
      question={question}
      fields={<UseWarning name={name} />}
      run={remove}
    />
  )
}

function Contents({ route, stream }: StreamProps) {
  const { retention, bindings, partitions, oldest, maxKeys, maxBytes } = stream
  const isStore = retention === 'latest'
  const mayRead = useMay()('read stream', stream.stream)
  const hasSeveral = partitions.length > 1
  return (
    <>
      <Stats
        stats={[
          { label: stream.isUpperBound ? 'Messages, at most' : 'Messages', value: count(stream.messages) },
          { label: 'Size', value: bytes(stream.bytes) },
          { label: 'Delayed', value: count(stream.delayed) },
        ]}
      />
      <dl class="details">
        <Detail label="Retention">
          {`${retentionText(retention)}${hasSeveral && retention !== 'forever' ? ' in each partition' : ''}`}
        </Detail>
        <Detail label="Compaction">{stream.isCompacted && 'keeps the last message of each key'}</Detail>
        <Detail label="Age limit set by">{policyText(stream.policies, 'ageMs')}</Detail>
        <Detail label="Size limit set by">{policyText(stream.policies, 'bytes')}</Detail>
        <Detail label="Keys">{maxKeys && `${count(stream.keys!)} of ${count(maxKeys)}`}</Detail>
        <Detail label="Size limit">{maxBytes && exactBytes(maxBytes)}</Detail>
        <Detail label="In the bucket">{stream.offloadedBytes !== undefined && bytes(stream.offloadedBytes)}</Detail>
        <Detail label="Bindings">{bindings.length === 0 ? 'none' : <code>{bindings.join(' ')}</code>}</Detail>
        <Detail label="Oldest message">{oldest && <Time at={oldest} />}</Detail>
      </dl>
      <StreamGroups stream={stream.stream} />
      {!isStore && (
        <>
          <h2>Partitions</h2>
          <Partitions route={route} stream={stream} hasLinks={hasSeveral && mayRead} />
        </>
      )}
      <h2>{isStore ? 'Values' : 'Messages'}</h2>
      {mayRead && isStore ? (
        <StoreValues route={route} store={stream.stream} />
      ) : mayRead ? (
        <RecordBrowser route={route} stream={stream} />
      ) : (
        <Nothing>Reading the messages takes the permission ‘read’ for this stream.</Nothing>
      )}
    </>
  )
}

function Partitions({ route, stream: { partitions }, hasLinks }: StreamProps & { readonly hasLinks: boolean }) {
  const { offset, limit } = listOptions(route, ['partition'])
  return (
    <div class="partitions">
      <Table columns={columns}>
        {[...partitions.entries()]
          .slice(offset, offset + limit)
          .map(([partition, { first, next, bytes: size, count: messages }]) => (
            <tr key={partition}>
              <td>
                {hasLinks ? (
                  <a href={linkTo(route.page, route.name, { partition: String(partition), offset })}>
                    Partition {partition}
                  </a>
                ) : (
                  `Partition ${partition}`
                )}
              </td>
              <td class="number">{count(first)}</td>
              <td class="number">{count(next)}</td>
              <td class="number minor">{count(messages ?? next - first)}</td>
              <td class="number">{bytes(size)}</td>
            </tr>
          ))}
      </Table>
      <Pager route={route} offset={offset} total={partitions.length} />
    </div>
  )
}
