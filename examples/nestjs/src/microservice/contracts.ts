/** What the stock service and its callers share. */
import { callTopic, eventTopic, streamedCallTopic } from 'meshmq'
import { z } from 'zod'

const Item = z.object({ sku: z.string(), count: z.number().int().positive() })
const errors = { SoldOut: z.object({ left: z.number() }) }

export const delivered = eventTopic('stock.delivered', Item)
export const take = callTopic('stock.take', { request: Item, reply: z.object({ left: z.number() }), errors })
export const list = streamedCallTopic('stock.list', { request: z.object({ prefix: z.string() }), chunk: z.string() })
export type Item = z.infer<typeof Item>
