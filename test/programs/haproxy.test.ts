/** deploy/haproxy.cfg in Debian's HAProxy, in front of a node. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { expect, it } from 'vitest'
import { LoopbackMesh } from '../integration/mesh.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { issue, TlsFiles } from '../support/company-ca.ts'
import { eventually } from '../support/eventually.ts'
import { ALL_PORTS, failedLogins, portsOf, recordingLogger } from '../support/failed-logins.ts'

const [CLIENT, NODE, BALANCER] = ['127.0.0.1', '127.0.0.1', '127.0.0.9']
const shipped = readFileSync(path.join(import.meta.dirname, '../../deploy/haproxy.cfg'), 'utf8')
const files = new TlsFiles()
const root = await issue('root')
const member = await issue('member', { by: root, altNames: [NODE, BALANCER].map((value) => ({ type: 'ip', value })) })

it.each([
  ['no header', undefined, false],
  ['version 2', 'send-proxy-v2', false],
  ['version 2 before TLS', 'send-proxy-v2', true],
  ['version 1', 'send-proxy', false],
])('HAProxy checks the node, and serves every port with %s', async (_, setting, hasTls) => {
  const { lines, logger } = recordingLogger()
  const tls = hasTls ? files.write('member', [member], [root]) : undefined
  const options = {
    ...ALL_PORTS,
    tokens: ['the-token-of-the-node'],
    secret: 'm'.repeat(32),
    accessKeySecret: 's'.repeat(32),
    logger,
    tls,
  }
  const mesh = closeAfterTest(await LoopbackMesh.start({ ...options, proxyProtocol: setting ? [BALANCER] : [] }, 1))
  const ports = portsOf(mesh.node('n1'))
  const binds = Object.values(ports).map((port) => `${BALANCER}:${port}`)
  const config = shipped
    .replace('maxconn 8000', 'maxconn 100')
    .replace(/bind .*/, `bind ${binds}\n  source ${BALANCER}\n  option log-health-checks\n  log stderr local0`)
    .replace('check port 7101', `check port ${ports.main} ${tls ? `check-ssl ca-file ${tls.ca}` : ''}`)
    .replace('parse-resolv-conf', `nameserver unused ${BALANCER}:53`)
    .replace('default-server send-proxy-v2', `default-server ${setting}`)
  const file = `${mesh.dataDir('n1')}.cfg`
  writeFileSync(file, config)
  const env = { MESHMQ_N1: NODE, MESHMQ_N2: NODE, MESHMQ_N3: NODE, ...(setting && { MESHMQ_PROXY_PROTOCOL: '1' }) }
  const haproxy = spawn('haproxy', ['-db', '-f', file], { env: { ...env, PATH: `${process.env.PATH}:/usr/sbin` } })
  const exited = once(haproxy, 'exit')
  closeAfterTest({
    async close() {
      haproxy.kill('SIGKILL')
      await exited
    },
  })
  let log = ''
  haproxy.stderr.on('data', (bytes) => (log += bytes))
  await eventually(() => haproxy.exitCode !== null || log.includes('Health check for server'))
  expect(log).toMatch(/Health check for server meshmq\/n\d succeeded, reason: Layer7 check passed/)

  const target = { host: BALANCER, ports, tls: tls && { ca: root.pem } }
  for (const [way, logIn] of Object.entries(failedLogins)) {
    lines.length = 0
    await expect(logIn(target, way)).rejects.toThrow()
    expect(lines, way).toContainEqual(expect.objectContaining({ message: 'audit', from: setting ? CLIENT : BALANCER }))
  }
  const client = await mesh.clientOf([`${tls ? 'wss' : 'ws'}://${binds[0]}`], {
    token: 'the-token-of-the-node',
    tls: target.tls,
  })
  await expect(client.publish('a', Buffer.alloc(500_000), { requireQueue: false })).resolves.toHaveProperty('id')
})
