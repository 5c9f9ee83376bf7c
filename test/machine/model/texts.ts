/** How the model reads the keys and ids of messages. */
import type { MessageAttributes } from '../../../wire/message/attributes.ts'

/** Before version 5, one byte-order mark at the start does not count. */
export function attributesAsRead(attributes: MessageAttributes, machineVersion: number): MessageAttributes {
  if (machineVersion >= 5) return attributes
  const { key, dedupId } = attributes
  return { ...attributes, key: key?.replace(/^\ufeff/, ''), dedupId: dedupId?.replace(/^\ufeff/, '') }
}
