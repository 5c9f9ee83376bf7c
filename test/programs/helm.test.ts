/** The Helm chart, with real Helm and a real API server. There is no kubelet, so no pod runs. */
import { execFile, execFileSync, spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { promisify } from 'node:util'
import type { StatefulSet } from 'kubernetes-types/apps/v1.js'
import type { Container, PodTemplateSpec, Volume, VolumeMount } from 'kubernetes-types/core/v1.js'
import { afterAll, afterEach, beforeAll, describe, expect, it, vi } from 'vitest'
import { parse, parseAllDocuments } from 'yaml'
import { WATERMARKS } from '../../node/memory/heap-watch.ts'
import { runCli } from '../cli/run-cli.ts'
import { configOf } from '../deploy/config-of.ts'
import { LoopbackMesh } from '../integration/mesh.ts'
import { NEWEST_RELEASE } from '../releases/releases.ts'
import { TestAuthority } from '../support/certificates.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { eventually } from '../support/eventually.ts'
import { Kubernetes } from '../support/kubernetes.ts'

const root = path.resolve(import.meta.dirname, '../..')
const CHART = 'deploy/helm/meshmq'
const MINUTES = 300_000
const YOUNG_MIB = 96

const authority = new TestAuthority()
const kubernetes = new Kubernetes()
const file = (name: string) => kubernetes.file(name)
const folder = file('')
afterAll(() => kubernetes.close())
afterEach(() => vi.unstubAllEnvs())

const helm = (args: readonly string[], values: object = {}) =>
  kubernetes.run('helm', [...args, '--values', '-'], JSON.stringify(values))

function render(values: object, ...flags: string[]) {
  const text = helm(['template', 'mq', CHART, '--namespace', 'shop', ...flags], values)
  const objects = parseAllDocuments(text).map((each) => each.toJS())
  const set = objects.find(({ kind }) => kind === 'StatefulSet') as StatefulSet
  return { objects, set, container: set.spec!.template.spec!.containers[0]! }
}

/** The Jobs that run before an upgrade. */
function checksOf(values: object) {
  const { objects } = render(values, '--is-upgrade')
  const [options, quorum] = objects.filter(({ metadata }) => metadata.annotations?.['helm.sh/hook'] === 'pre-upgrade')
  return { options: options.spec.template, quorum: quorum.spec.template }
}

/** Writes the file that the kubelet makes of a pod's annotation, and returns its path. */
function optionsFileOf({ metadata, spec }: PodTemplateSpec): string {
  const mount = spec!.containers[0]!.volumeMounts!.find(({ mountPath }) => mountPath === '/options')
  const [item] = spec!.volumes!.find(({ name }) => name === mount!.name)!.downwardAPI!.items!
  const [, key] = /^metadata\.annotations\['(.+)'\]$/.exec(item!.fieldRef!.fieldPath)!
  writeFileSync(file(item!.path), metadata!.annotations![key!]!)
  return file(item!.path)
}

/** The heap that a node counts with the variables of this container, and the size of both of V8's generations, in MiB. */
function heapOf({ env }: Container): [heap: number, total: number] {
  const program = `
    import { getHeapStatistics } from 'node:v8'
    import { heapLimitBytes } from './node/base/heap-limit.ts'
    console.log(JSON.stringify([heapLimitBytes(), getHeapStatistics().heap_size_limit].map((bytes) => bytes / 2 ** 20)))`
  const NODE_OPTIONS = env!.find(({ name }) => name === 'NODE_OPTIONS')!.value
  const args = ['--input-type=module', '--eval', program]
  return JSON.parse(execFileSync(process.execPath, args, { cwd: root, env: { NODE_OPTIONS }, encoding: 'utf8' }))
}

const everything = {
  image: { repository: 'example.com/meshmq', tag: '1.0', pullPolicy: 'Always', pullSecrets: ['pull'] },
  replicas: 5,
  secretName: 'logins',
  protocols: {
    amqp: { enabled: false },
    kafka: { advertise: 'mq.example.com:9092' },
    kafkaExternal: { enabled: true, advertise: 'outside.example.com:19092' },
    sqs: { enabled: false },
    redisSentinel: { enabled: true, masters: ['jobs', 'results'] },
  },
  service: { type: 'LoadBalancer', externalTrafficPolicy: 'Local', annotations: { 'example.com/internal': 'true' } },
  tls: { secretName: 'certificate' },
  persistence: { size: '1Ti', storageClass: 'fast' },
  resources: { limits: { memory: '8Gi', cpu: 4 }, requests: { memory: '6Gi' } },
  serviceMonitor: { enabled: true, tokenSecretName: 'observer', labels: { release: 'prometheus' } },
  extraArgs: ['--origin=https://mq.example.com'],
  extraEnv: [{ name: 'AWS_REGION', value: 'eu-west-1' }],
  extraVolumes: [{ name: 'clients', configMap: { name: 'clients' } }],
  extraVolumeMounts: [{ name: 'clients', mountPath: '/clients' }],
  nodeOptions: { issuers: { corp: { url: 'https://login.example.com', audience: 'meshmq' } } },
  definitions: { file: { queues: [{ queue: 'shop.orders' }] }, prune: ['shop.#'] },
  backup: { claimName: 'backups', secretName: 'store', schedule: '0 3 * * *', keep: 2, extraArgs: ['--json'] },
  serviceAccount: { create: true, annotations: { 'example.com/role': 'broker' } },
  labels: { team: 'shop', app: 'ignored' },
  priorityClassName: 'critical',
  podAnnotations: { 'example.com/team': 'shop' },
  nodeSelector: { disk: 'ssd' },
  tolerations: [{ key: 'broker', operator: 'Exists' }],
  affinity: {
    podAntiAffinity: {
      requiredDuringSchedulingIgnoredDuringExecution: [
        { topologyKey: 'zone', labelSelector: { matchLabels: { app: 'mq' } } },
      ],
    },
  },
}

describe('the chart', { timeout: MINUTES }, () => {
  it('passes helm lint', () => {
    for (const values of [{}, everything])
      expect(helm(['lint', '--strict', CHART], values)).toContain('0 chart(s) failed')
  })

  it('gives the manifest in deploy/kubernetes', () => {
    const { stdout } = spawnSync(process.execPath, ['scripts/generate-manifest.js', '--print'], {
      cwd: root,
      encoding: 'utf8',
    })
    expect(readFileSync(path.join(root, 'deploy/kubernetes/meshmq.yaml'), 'utf8')).toBe(stdout)
  })

  it.each([
    ['896Mi', 896, 512],
    ['1.5Gi', 1536, 512],
    ['4G', 3814, 1536],
    ['6656Mi', 6656, 512],
    ['64Gi', 65_536, 512],
  ])('fills a limit of %s with the heap, the buffers and a long Lua script', (memory, limit, buffers) => {
    const { container } = render({ resources: { limits: { memory } }, bufferMemory: `${buffers}Mi` })
    const [heap, total] = heapOf(container)
    // V8's young generation is smaller on a machine with less than 4 GiB.
    expect(total - heap).toBeLessThanOrEqual(YOUNG_MIB)
    const spare = limit - buffers - YOUNG_MIB - heap - Math.min(Math.max(heap / 5, 64), 1024)
    expect(Math.floor(spare / 2)).toBe(0)
    expect(container.resources).toMatchObject({ limits: { memory }, requests: { memory } })
  })

  it('gives a node the heap that the manual lists', () => {
    const page = readFileSync(path.join(root, 'docs/operations/resources.md'), 'utf8')
    const rows = ['1Gi', '2Gi', '4Gi', '8Gi'].map((memory) => {
      const [heap] = heapOf(render({ resources: { limits: { memory } } }).container)
      const sizes = [heap, Math.floor(WATERMARKS.high * heap)].map((mib) => `${mib.toLocaleString('en')} MiB`)
      return `| \`${memory}\` | ${sizes.join(' | ')} | ${heap} |`
    })
    expect(page.match(/^\| `\dGi`.*$/gm)).toEqual(rows)
  })

  it.each<[object, string]>([
    [{ resources: { limits: { memory: '895Mi' } } }, 'must be at least 896Mi'],
    [{ resources: { limits: { memory: '2GB' } } }, 'memory'],
    [{ resources: { limits: null } }, 'limits'],
    [{ protocols: { kafak: { enabled: false } } }, 'kafak'],
    [{ protocols: { redis: { enabled: false }, redisSentinel: { enabled: true } } }, 'needs protocols.redis'],
    [{ protocols: { kafkaExternal: { enabled: true } } }, 'protocols.kafkaExternal.advertise must be'],
    [{ backup: { destination: 's3://acme/backups' } }, 'destination'],
    [{ backup: { destination: 's3://acme/', claimName: 'backups' } }, 'either backup.destination or'],
    [{ service: { externalTrafficPolicy: 'Local' } }, 'needs the service.type NodePort or LoadBalancer'],
    [{ serviceMonitor: { enabled: true } }, 'serviceMonitor.tokenSecretName must name a Secret'],
    [{ extraEnv: [{ name: 'NODE_OPTIONS', value: '' }] }, 'must not set NODE_OPTIONS'],
  ])('refuses %j', (values, text) => {
    expect(() => render(values)).toThrow(text)
  })

  it('gives a node options that it accepts, with TLS and only some protocols', async () => {
    const { objects, set, container } = render(everything)
    const { cert, key, ca } = await authority.sign('node', ['mq-4.mq-members.shop.svc'])
    const inPod = {
      '$(POD_NAME)': 'mq-4',
      '$(POD_NAMESPACE)': 'shop',
      '$(MEMBERS)': objects.find(({ kind, data }) => kind === 'ConfigMap' && data.cluster).data.cluster,
      '/tls/tls.crt': cert,
      '/tls/tls.key': key,
      '/tls/ca.crt': ca,
      '/options/node.json': optionsFileOf(set.spec!.template),
    }
    vi.stubEnv('MESHMQ_SECRET', 'the-secret-of-the-members')
    vi.stubEnv('MESHMQ_TOKENS', 'the-token-of-the-node')
    const config = await configOf(
      container.args!.map((arg) => Object.entries(inPod).reduce((text, [from, to]) => text.replaceAll(from, to!), arg)),
    )
    expect(Object.values(config.cluster)).toEqual([0, 1, 2, 3, 4].map((i) => `wss://mq-${i}.mq-members.shop.svc:7101`))
    expect(Object.keys(config.adapters)).toEqual(['kafka', 'kafkaExternal', 'redis', 'redisSentinel'])
    expect(config.issuers).toEqual(everything.nodeOptions.issuers)
    expect(config.adapters).toMatchObject({
      kafkaExternal: { advertise: 'outside.example.com:19092' },
      redis: { advertise: 'mq-4.mq-members.shop.svc:6379' },
      redisSentinel: { advertise: 'mq-4.mq-members.shop.svc:26379', masters: ['jobs', 'results'] },
    })
    expect(config).toMatchObject({ tls: { cert, key, ca }, adapters: { kafka: { advertise: 'mq.example.com:9092' } } })
    const probes = [container.startupProbe, container.livenessProbe, container.readinessProbe]
    expect(probes.map((probe) => probe!.httpGet!.scheme)).toEqual(['HTTPS', 'HTTPS', 'HTTPS'])
    const services = objects.filter(({ kind }) => kind === 'Service')
    expect(services[1].spec.ports.map(({ port }: { port: number }) => port)).toEqual([7101, 9092, 19092, 6379, 26379])
    expect(services[1].spec.externalTrafficPolicy).toBe('Local')
    const { selector, endpoints } = objects.find(({ kind }) => kind === 'ServiceMonitor').spec
    expect(services[0].metadata.labels).toMatchObject(selector.matchLabels)
    expect(endpoints).toMatchObject([{ port: services[0].spec.ports[0].name, scheme: 'https' }])
  })

  it("points the CLI in a node's pod to that node's TLS port, unless extraEnv has the variable", () => {
    const variablesOf = (values: object) =>
      render(values).container.env!.filter(({ name }) => ['MESHMQ_SERVERS', 'MESHMQ_TLS_CA'].includes(name))
    const { tls } = everything
    const servers = { name: 'MESHMQ_SERVERS', value: 'wss://$(POD_NAME).mq-members.$(POD_NAMESPACE).svc:7101' }
    const ownCa = { name: 'MESHMQ_TLS_CA', value: '/own/ca.crt' }
    expect(variablesOf({})).toEqual([])
    expect(variablesOf({ tls })).toEqual([servers, { name: 'MESHMQ_TLS_CA', value: '/tls/ca.crt' }])
    expect(variablesOf({ tls: { ...tls, hasCa: false } })).toEqual([servers])
    expect(variablesOf({ tls, extraEnv: [ownCa] })).toEqual([ownCa, servers])
  })

  it("gives the store's variables and files to the pod that backs up, and to the one that restores", () => {
    const secretName = 'meshmq-backup'
    const { objects } = render({ backup: { destination: 's3://acme/', secretName } })
    const backup = objects.find(({ kind }) => kind === 'CronJob').spec.jobTemplate.spec.template
    for (const { spec } of [backup, parse(readFileSync(path.join(root, 'deploy/volume-pod.yaml'), 'utf8'))]) {
      const { envFrom, volumeMounts } = spec.containers[0]
      expect(envFrom).toMatchObject([{ secretRef: { name: secretName } }])
      const mount = volumeMounts.find(({ mountPath }: VolumeMount) => mountPath === '/store')
      expect(spec.volumes.find(({ name }: Volume) => name === mount?.name)).toMatchObject({ secret: { secretName } })
    }
  })

  it("mounts the backups' claim in the pod that restores, by the manual's command", () => {
    const page = readFileSync(path.join(root, 'docs/operations/backup.md'), 'utf8')
    const [command] = /sed ".*claimName.*" deploy\/volume-pod.yaml/.exec(page)!
    const restore = parse(execFileSync('/bin/sh', ['-c', `id=mq-1; ${command}`], { cwd: root, encoding: 'utf8' }))
    const { objects } = render({ backup: { claimName: 'backups' } })
    for (const { spec } of [restore, objects.find(({ kind }) => kind === 'CronJob').spec.jobTemplate.spec.template]) {
      const mount = spec.containers[0].volumeMounts.find(({ mountPath }: VolumeMount) => mountPath === '/backups')
      expect(spec.volumes).toContainEqual({ name: mount.name, persistentVolumeClaim: { claimName: 'backups' } })
    }
    expect(restore.spec.volumes[0].persistentVolumeClaim.claimName).toBe('data-mq-1')
  })

  it("prefers separate machines where there are no zones, beside the user's own affinity", () => {
    const { podAntiAffinity } = render(everything).set.spec!.template.spec!.affinity!
    expect(podAntiAffinity).toMatchObject({
      ...everything.affinity.podAntiAffinity,
      preferredDuringSchedulingIgnoredDuringExecution: [{ podAffinityTerm: { topologyKey: 'kubernetes.io/hostname' } }],
    })
  })

  it('restarts the nodes for other options, but not for other definitions or more replicas', () => {
    const podOf = (more: object) => render({ ...everything, ...more }).set.spec!.template
    expect(podOf({ definitions: { file: '{}' } })).toEqual(podOf({}))
    expect(podOf({ replicas: 7 })).toEqual(podOf({}))
    expect(podOf({ nodeOptions: { clusterName: 'other' } })).not.toEqual(podOf({}))
  })

  it('keeps the options out of every object that the pods of an older revision read', () => {
    const others = (nodeOptions: object) => render({ nodeOptions }).objects.filter(({ kind }) => kind !== 'StatefulSet')
    expect(others({ conectionsMax: 500 })).toEqual(others({ connectionsMax: 500 }))
    const { set } = render({ nodeOptions: { clusterName: 'a' }, podAnnotations: { 'meshmq/options': '{}', team: 'b' } })
    expect(set.spec!.template.metadata!.annotations).toEqual({ 'meshmq/options': '{"clusterName":"a"}', team: 'b' })
  })

  it('lets a deleted pod accept for five more seconds, and then gives its node 30 to stop', () => {
    const { set, container } = render({})
    expect(container.lifecycle).toEqual({ preStop: { sleep: { seconds: 5 } } })
    expect(set.spec!.template.spec!.terminationGracePeriodSeconds).toBe(35)
  })

  it("replaces the next pod only when the cluster's DNS knows the last one", () => {
    expect(render({}).set.spec!.minReadySeconds).toBe(30)
  })

  it('checks only before an upgrade, with pods that get no clients and need no object of that upgrade', () => {
    expect(JSON.stringify(render(everything).objects)).not.toContain('pre-upgrade')
    for (const { metadata, spec } of Object.values(checksOf(everything))) {
      expect(metadata.labels.app).not.toBe('mq')
      expect(spec.serviceAccountName).toBeUndefined()
    }
    for (const { spec } of Object.values(checksOf({ serviceAccount: { name: 'own' } })))
      expect(spec.serviceAccountName).toBe('own')
  })

  it("checks without the nodes' claims, and for a limited time", () => {
    const shared = everything.extraVolumes[0]
    const values = { extraVolumes: [shared, { name: 'disk', persistentVolumeClaim: { claimName: 'disk' } }] }
    expect(checksOf(values).options.spec.volumes).toEqual([shared, { name: 'disk', emptyDir: {} }])
    expect(render(values).set.spec!.template.spec!.volumes).toEqual(values.extraVolumes)
    const jobs = render({}, '--is-upgrade').objects.filter(({ kind }) => kind === 'Job')
    expect(jobs.map(({ spec }) => spec.activeDeadlineSeconds)).toEqual([240, 240])
  })

  it('requires the Kubernetes that the manual names', () => {
    expect(() => render({}, '--kube-version=1.33.9')).toThrow('kubeVersion')
    expect(render({}, '--kube-version=1.34.0-eks-1').set.kind).toBe('StatefulSet')
  })

  it.each<[object, number, string]>([
    [{ nodeOptions: { connectionsMax: 500 } }, 0, 'the options are valid'],
    [{ nodeOptions: { conectionsMax: 500 } }, 2, 'conectionsMax'],
    [{ nodeOptions: { connectionsMax: -1 } }, 2, 'connectionsMax'],
    [{ nodeOptions: { connectionsMax: 500 }, extraArgs: ['--orgin=a'] }, 2, '--orgin'],
  ])('checks the options %j before an upgrade', async (values, exitCode, text) => {
    const { options } = checksOf(values)
    const args = options.spec.containers[0].args.map((arg: string) =>
      arg
        .replaceAll('$(POD_NAMESPACE)', 'shop')
        .replace('/options/node.json', optionsFileOf(options))
        .replace('/data', file('data')),
    )
    const { code, stdout, stderr } = await runCli(args, {
      environment: { MESHMQ_SECRET: 's'.repeat(32), MESHMQ_TOKENS: 't'.repeat(32) },
    })
    expect([code, stdout + stderr]).toEqual([exitCode, expect.stringContaining(text)])
    expect(existsSync(file('data'))).toBe(false)
  })

  it.each([3, 2])('lets an upgrade of %i nodes begin only while all of them run', async (count) => {
    const { args } = checksOf({ replicas: count }).quorum.spec.containers[0]
    const mesh = closeAfterTest(await LoopbackMesh.start({}, count))
    const check = async () => (await runCli([...args, '--server', mesh.url('n1')])).code
    await eventually(async () => expect(await check()).toBe(0), { pollMs: 500 })
    await mesh.stopNode('n2')
    expect(await check()).toBeGreaterThan(0)
  })

  it("has Jobs that import the manual's definitions and back them up, and that no Service selects", async () => {
    const page = readFileSync(path.join(root, 'docs/operations/kubernetes.md'), 'utf8')
    const blockOf = (language: string) => page.split(`\`\`\`${language}\n`)[1]!.split('```')[0]!
    const values = parse(blockOf('yaml'))
    const { objects } = render({
      ...values,
      definitions: { ...values.definitions, file: blockOf('json') },
      backup: { claimName: 'backups' },
    })
    const named = (kind: string, name: string) =>
      objects.find((each) => each.kind === kind && each.metadata.name === name)
    for (const volume of ['definitions', 'backups', 'bin']) mkdirSync(file(volume))
    writeFileSync(file('definitions/cluster.json'), named('ConfigMap', 'mq-definitions').data['cluster.json'])
    const cli = `#!/bin/sh\nexec '${process.execPath}' '${path.join(root, 'dist/bin/meshmq.js')}' "$@"\n`
    writeFileSync(file('bin/meshmq'), cli, { mode: 0o755 })
    const mesh = closeAfterTest(await LoopbackMesh.start({ tokens: ['first', 'second'] }, 1))
    const jobs = [named('Job', 'mq-definitions'), named('CronJob', 'mq-backup').spec.jobTemplate]
    for (const { metadata, spec } of jobs.map((job) => job.spec.template)) {
      expect(metadata.labels.app).not.toBe(named('Service', 'mq').spec.selector.app)
      const { command, args, env, volumeMounts } = spec.containers[0]
      const members = [0, 1, 2].map((i) => `wss://mq-${i}.mq-members.$(POD_NAMESPACE).svc:7101`)
      expect(env).toContainEqual({ name: 'MESHMQ_SERVERS', value: members.join(',') })
      const isMounted = (arg: string) => volumeMounts.some(({ mountPath }: VolumeMount) => arg.startsWith(mountPath))
      const local = args.map((arg: string) => (isMounted(arg) ? folder + arg : arg))
      await promisify(execFile)('/bin/sh', [...command.slice(1), ...local], {
        env: { PATH: file('bin'), HOME: folder, MESHMQ_SERVERS: mesh.url('n1'), MESHMQ_TOKENS: 'first,second' },
      })
    }
    const { admin } = await mesh.client('n1', { token: 'first' })
    expect(await admin.protectedPatterns()).toEqual(['billing.#', 'meshmq.dead-letters'])
    expect((await admin.users()).map(({ user }) => user).sort()).toEqual(['billing', 'deployer'])
    expect(readdirSync(file('backups'))).toEqual([expect.stringMatching(/\.backup$/)])

    // CI systems run a step with `sh -e`.
    const diff = /^meshmq definitions diff[^`]+/m.exec(page)![0].replace(/--server \S+ --tls-ca \S+/, '')
    writeFileSync(file('token'), 'first')
    const review = (text: string) => {
      writeFileSync(file('cluster.json'), text)
      const env = { PATH: file('bin'), HOME: folder, MESHMQ_SERVERS: mesh.url('n1') }
      return promisify(execFile)('/bin/sh', ['-ec', diff.replace('/var/run/meshmq/', '')], { cwd: folder, env })
    }
    expect((await review(blockOf('json').replace('10', '5'))).stdout).toContain('maxAttempts: 10 -> 5')
    await expect(review('{ "queus": [] }')).rejects.toThrow('queus')
  })
})

describe('an API server', { timeout: MINUTES }, () => {
  const kubectl = (...args: string[]) => kubernetes.run('kubectl', args)

  /** With a `partition`, Kubernetes would make every deleted pod from the newest template. */
  const strategyIn = (namespace: string) =>
    JSON.parse(kubectl('get', 'statefulset', 'mq', '-n', namespace, '-o', 'jsonpath={.spec.updateStrategy}'))

  beforeAll(() => kubernetes.startApiServer(), 2 * MINUTES)

  /** Applies the objects strictly, in a new namespace that warns of pods below the Pod Security Standard `restricted`. */
  function applyIn(namespace: string, manifest: string): string {
    kubectl('create', 'namespace', namespace)
    kubectl('label', 'namespace', namespace, 'pod-security.kubernetes.io/warn=restricted')
    return kubernetes.run(
      'kubectl',
      ['apply', '-n', namespace, '--validate=strict', '--warnings-as-errors', '-f', '-'],
      manifest,
    )
  }

  it('accepts the objects for all values', () => {
    const objects = render(everything, '--is-upgrade').objects.filter(({ kind }) => kind !== 'ServiceMonitor')
    const manifest = objects.map((object) => JSON.stringify(object)).join('\n')
    expect(applyIn('all-values', manifest)).toContain('statefulset.apps/mq created')
    expect(strategyIn('all-values')).toEqual({ type: 'RollingUpdate' })
  })

  it.each(['--reuse-values', '--reset-values'])("upgrades the last release's chart with %s", (flag) => {
    const namespace = flag.slice(2)
    const old = path.join(root, 'test/releases', NEWEST_RELEASE.release, 'chart.tar.gz')
    helm(['install', 'mq', old, '--namespace', namespace, '--create-namespace'], { tls: everything.tls })
    const { tls, labels, nodeOptions, serviceAccount } = everything
    // No Job runs here, so the checks never pass.
    expect(() => helm(['upgrade', 'mq', CHART, '--namespace', namespace, '--timeout=1s', flag], { tls })).toThrow(
      'pre-upgrade hooks failed',
    )
    expect(kubectl('get', 'statefulset', 'mq', '-n', namespace, '-o', 'jsonpath={.metadata.generation}')).toBe('1')
    // The step of the upgrade notes.
    const patch = '{"spec":{"updateStrategy":{"rollingUpdate":null}}}'
    kubectl('patch', 'statefulset', 'mq', '-n', namespace, '--type', 'merge', '--patch', patch)
    helm(['upgrade', 'mq', CHART, '--namespace', namespace, '--no-hooks', flag], { tls })
    expect(strategyIn(namespace)).toEqual({ type: 'RollingUpdate' })
    const backup = { destination: 's3://acme/backups/' }
    helm(['upgrade', 'mq', CHART, '--namespace', namespace, '--no-hooks', flag], {
      tls,
      labels,
      nodeOptions,
      serviceAccount,
      backup,
    })
    const get = (kind: string, name: string) => JSON.parse(kubectl('get', kind, name, '-n', namespace, '-o', 'json'))
    const { metadata, spec } = get('statefulset', 'mq').spec.template
    expect(metadata.labels).toEqual({ app: 'mq', team: 'shop' })
    expect(spec.topologySpreadConstraints[0].topologyKey).toBe('topology.kubernetes.io/zone')
    expect(get('cronjob', 'mq-backup').spec.jobTemplate.spec.template.spec.containers[0].args).toContain('--keep=7')
  })

  it('asks for a spare voter only if the cluster has three before the upgrade', () => {
    const release = ['mq', CHART, '--namespace', 'grown']
    const growing = () => helm(['upgrade', ...release, '--dry-run=server'], { replicas: 5 })
    helm(['install', ...release, '--create-namespace'], { replicas: 2 })
    expect(growing()).toContain('--spare=0')
    helm(['upgrade', ...release, '--no-hooks'], { replicas: 3 })
    expect(growing()).toContain('--spare=1')
  })

  it('checks under the service account that the chart creates, once it exists', () => {
    const release = ['mq', CHART, '--namespace', 'account']
    const values = { serviceAccount: { create: true } }
    const accounts = () => {
      const { hooks } = JSON.parse(helm(['upgrade', ...release, '--dry-run=server', '--output=json'], values))
      return hooks.map(({ manifest }: { manifest: string }) => parse(manifest).spec.template.spec.serviceAccountName)
    }
    helm(['install', ...release, '--create-namespace'])
    expect(accounts()).toEqual([undefined, undefined])
    helm(['upgrade', ...release, '--no-hooks'], values)
    expect(accounts()).toEqual(['mq', 'mq'])
  })

  it('lets Helm take over the manifest, and upgrade it to more memory and nodes', () => {
    applyIn('taken-over', readFileSync(path.join(root, 'deploy/kubernetes/meshmq.yaml'), 'utf8'))
    const release = ['meshmq', CHART, '--namespace', 'taken-over']
    helm(['install', ...release, '--take-ownership', '--force-conflicts'])
    helm(['upgrade', ...release, '--no-hooks', '--force-conflicts'], {
      replicas: 5,
      resources: { limits: { memory: '4Gi' } },
    })
    const { spec } = JSON.parse(kubectl('get', 'statefulset', 'meshmq', '-n', 'taken-over', '-o', 'json'))
    expect(spec.replicas).toBe(5)
    expect(spec.template.spec.containers[0].env).toContainEqual({
      name: 'NODE_OPTIONS',
      value: '--max-old-space-size=2906',
    })
  })
})
