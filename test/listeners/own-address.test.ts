import { expect, it } from 'vitest'
import { isOwnAddress } from '../../node/listeners/own-address.ts'

const config = { advertise: 'ws://n1.example.com:7201', listen: { host: '0.0.0.0', port: 7101 }, tls: undefined }

it.each([
  ['N1.example.com:7201', '10.0.0.1', true],
  ['10.0.0.1:7101', '::ffff:10.0.0.1', true],
  ['[::1]:7101', '::1', true],
  ['localhost:7101', '127.0.0.1', true],
  ['0.0.0.0:7101', '127.0.0.1', true],
  ['no host', '10.0.0.1', true],
  ['mq.example.com:7101', '10.0.0.1', false],
  ['localhost:7101', '172.18.0.2', false],
  ['127.0.0.1:7100', '127.0.0.1', false],
])("the host '%s' on a socket at %s is the node's own: %s", (host, localAddress, isOwn) => {
  expect(isOwnAddress(host, { localAddress, localPort: 7101 }, config)).toBe(isOwn)
})
