/** The manual's recipe for Kubernetes, with a real API server. The test requests the tokens that a kubelet would. */
import { writeFileSync } from 'node:fs'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { parse } from 'yaml'
import { runCli } from '../cli/run-cli.ts'
import { LoopbackMesh } from '../integration/mesh.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { eventually } from '../support/eventually.ts'
import { recordingLogger } from '../support/failed-logins.ts'
import { API_SERVER_START_MS, Kubernetes } from '../support/kubernetes.ts'
import { commandsOf, ROOT_TOKEN, recipe, runRecipe } from './recipes.ts'

const IN_POD = '/var/run/secrets/kubernetes.io/serviceaccount'
const kubernetes = new Kubernetes()
const kubectl = (...args: string[]) => kubernetes.run('kubectl', args).trim()
const tokenOf = (namespace: string, account: string, ...flags: string[]) =>
  kubectl('create', 'token', account, '--namespace', namespace, ...flags)
let nodeOptions: object

beforeAll(async () => {
  const { url, caFile } = await kubernetes.startApiServer()
  for (const [namespace, account] of Object.entries({ mq: 'default', shop: 'billing', reports: 'monthly' })) {
    kubectl('create', 'namespace', namespace)
    kubectl('create', 'serviceaccount', account, '--namespace', namespace)
  }
  writeFileSync(kubernetes.file('node-token'), tokenOf('mq', 'default'))
  const values = recipe('jwksUrl', {
    'https://kubernetes.default.svc/': `${url}/`,
    [`${IN_POD}/ca.crt`]: caFile,
    [`${IN_POD}/token`]: kubernetes.file('node-token'),
  })
  nodeOptions = parse(values).nodeOptions
}, 2 * API_SERVER_START_MS)

afterAll(() => kubernetes.close())

async function startNode() {
  const { lines, logger } = recordingLogger()
  const mesh = closeAfterTest(await LoopbackMesh.start({ ...nodeOptions, tokens: [ROOT_TOKEN], logger }, 1))
  await runRecipe('k8s:sub=', mesh.url('n1'))
  await (await mesh.client('n1', { token: ROOT_TOKEN })).queue('billing.jobs').declare()
  return { mesh, lines }
}

it('a pod logs in with its projected token, as the user that trusts its account or its namespace', async () => {
  const { mesh } = await startNode()
  const pod = recipe('serviceAccountToken')
  kubernetes.run('kubectl', ['apply', '--validate=strict', '-f', '-'], pod)
  const { audience, expirationSeconds } = parse(pod).spec.volumes[0].projected.sources[0].serviceAccountToken
  const flags = [`--audience=${audience}`, `--duration=${expirationSeconds}s`]
  const file = kubernetes.file('pod-token')
  writeFileSync(file, tokenOf('shop', 'billing', ...flags, '--bound-object-kind=Pod', '--bound-object-name=billing'))
  const environment = { MESHMQ_SERVERS: mesh.url('n1') }
  const sent = await runCli(['queue', 'send', 'billing.jobs', 'job', '--token-file', file], { environment })
  expect(sent, sent.stderr).toMatchObject({ code: 0 })

  const reports = await mesh.client('n1', { token: tokenOf('reports', 'monthly', ...flags) })
  expect(await reports.queue('billing.jobs').stats()).toMatchObject({ ready: 1 })
  await expect(reports.queue('billing.jobs').send('job')).rejects.toMatchObject({ code: 'Forbidden' })
})

it("a pod's default token is refused, and so is an account that no user trusts", async () => {
  const { mesh, lines } = await startNode()
  const refusal = { code: 'Unauthorized' }
  await expect(mesh.client('n1', { token: tokenOf('shop', 'billing') })).rejects.toMatchObject(refusal)
  expect(lines).toContainEqual(expect.objectContaining({ message: 'audit', detail: expect.stringContaining('"aud"') }))
  const token = tokenOf('mq', 'default', '--audience=meshmq')
  await expect(mesh.client('n1', { token })).rejects.toMatchObject(refusal)
})

it("without the cluster's default binding, the nodes need one of their own to read the keys", async () => {
  const canReadKeys = () =>
    kubectl('auth', 'can-i', '--list', '--as=system:serviceaccount:mq:default').includes('/openid/v1/jwks')
  const token = tokenOf('shop', 'billing', '--audience=meshmq')
  const publish = async ({ urls }: LoopbackMesh) => {
    const url = `${urls[0]!.replace('ws', 'http')}/publish/billing.jobs?requireQueue=false`
    return (await fetch(url, { method: 'POST', body: '1', headers: { authorization: `Bearer ${token}` } })).status
  }
  kubectl('delete', 'clusterrolebinding', 'system:service-account-issuer-discovery')
  await eventually(() => !canReadKeys())
  const unbound = await startNode()
  expect(await publish(unbound.mesh)).toBe(503)
  expect(JSON.stringify(unbound.lines)).toMatch(/jwks.*\b403\b/)

  kubectl(...commandsOf(recipe('clusterrolebinding'))[0]!)
  await eventually(canReadKeys)
  const client = await (await startNode()).mesh.client('n1', { token })
  expect(await client.queue('billing.jobs').stats()).toMatchObject({ ready: 0 })
})
