/** Sends the JSON of the management API. A list is encoded in time slices, and only as fast as the client reads it. */
import type { ServerResponse } from 'node:http'
import { systemClock } from '../../base/clock.ts'
import { nextTurn, TimeSlice } from '../../base/time-slice.ts'
import { commonHeaders, send } from '../answers.ts'

/** Some clients compare the whole `Content-Type` header, so it has no charset, as in RabbitMQ. */
const JSON_TYPE = 'application/json'
/** While a list is being sent, the connection is closed if the client reads nothing for this many milliseconds. */
const STALL_MS = 10_000

/**
 * A response that is a list, whose rows are computed as they are sent. `page` has the pagination counts. If it is
 * given, the response is an object with those counts, and with the rows in the field `items`.
 */
export class RowList {
  readonly rows: Iterable<object>
  readonly page: object | undefined

  constructor(rows: Iterable<object>, page?: object) {
    this.rows = rows
    this.page = page
  }
}

export function sendValue(response: ServerResponse, status: number, value: unknown): void {
  send(response, status, JSON_TYPE, JSON.stringify(value))
}

/** Sends a list as JSON in time slices. Resolves when the list is sent, or the connection is closed. */
export async function sendList(
  response: ServerResponse,
  list: RowList,
  select: (row: object) => object,
): Promise<void> {
  const { rows, page } = list
  const { socket } = response.req
  response.writeHead(200, { ...commonHeaders, 'Content-Type': JSON_TYPE })
  const slice = new TimeSlice(systemClock)
  let chunk = page === undefined ? '[' : `${JSON.stringify(page).slice(0, -1)},"items":[`
  let separator = ''
  for (const row of rows) {
    chunk += separator + JSON.stringify(select(row))
    separator = ','
    if (!slice.isOver) continue
    if (socket.destroyed || !(response.write(chunk) || (await drains(response)))) return void socket.destroy()
    chunk = ''
    await nextTurn(systemClock)
    slice.begin()
  }
  response.end(chunk + (page === undefined ? ']' : ']}'))
}

/**
 * Resolves with true when the response has drained, or with false if the client stalls or disconnects. The socket is
 * watched, because a response that is queued behind another one emits no `close` event.
 */
function drains(response: ServerResponse): Promise<boolean> {
  const { socket } = response.req
  return new Promise((resolve) => {
    const end = (hasDrained: boolean) => {
      cancelTimer()
      response.off('drain', onDrain)
      socket.off('close', giveUp)
      resolve(hasDrained)
    }
    const onDrain = () => end(true)
    const giveUp = () => end(false)
    const cancelTimer = systemClock.setTimer(STALL_MS, giveUp)
    response.on('drain', onDrain)
    socket.on('close', giveUp)
  })
}
