/** Names that the server gives to queues and consumers. */
import { randomBytes } from 'node:crypto'

const BYTES = 16

/** Returns a unique name in RabbitMQ's format: `amq.gen-JzTY20BRgKO-HjmUJj0wLg`. */
export function generatedName(prefix: string): string {
  return `${prefix}-${randomBytes(BYTES).toString('base64url')}`
}
