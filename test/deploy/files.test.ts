/** The files in deploy/ against the product: each node of them must have options that a real node accepts. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import path from 'node:path'
import type { StatefulSet } from 'kubernetes-types/apps/v1.js'
import type { ConfigMap, Pod, Secret, Service } from 'kubernetes-types/core/v1.js'
import type { PodDisruptionBudget } from 'kubernetes-types/policy/v1.js'
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { parse, parseAllDocuments } from 'yaml'
import { adapters } from '../../node/adapters/list.ts'
import type { NodeConfig } from '../../node/config/config.ts'
import { LoopbackMesh } from '../integration/mesh.ts'
import { TestAuthority } from '../support/certificates.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { compile } from '../support/compile.ts'
import { configOf } from './config-of.ts'

const root = path.resolve(import.meta.dirname, '../..')
const read = (file: string) => readFileSync(path.join(root, 'deploy', file), 'utf8')

/** The files use the usual port of every protocol. The sentinel port and Kafka's second port are off by default. */
const adapterPorts = Object.entries(adapters)
  .filter(([name]) => name !== 'redisSentinel' && name !== 'kafkaExternal')
  .map(([name, { defaultPort }]) => ({ name, port: defaultPort }))

/** Checks that the node serves every protocol to other machines, and tells Kafka's clients this host. */
function expectAllAdapters(config: NodeConfig, advertisedHost: string, more = {}): void {
  const expected = adapterPorts.map(({ name, port }) => {
    const listen = { host: '0.0.0.0', port }
    return [name, name === 'kafka' ? { listen, advertise: `${advertisedHost}:${port}` } : { listen }]
  })
  expect(config.adapters).toEqual({ ...Object.fromEntries(expected), ...more })
}

const haproxy = read('haproxy.cfg').replace(/^ *#.*$/gm, '')
const balanced = {
  ports: [.../^ *bind (.*)$/m.exec(haproxy)![1]!.matchAll(/:(\d+)/g)].map(([, port]) => Number(port)),
  checkedPort: Number(/ check port (\d+)/.exec(haproxy)![1]),
  checkedPath: /httpchk GET (\S+)/.exec(haproxy)![1]!,
  servers: [...haproxy.matchAll(/^ *server (\w+) "\$\{(\w+)-(.*)\}"$/gm)].map(([, id, variable, host]) => {
    return { id: id!, variable: variable!, host: host! }
  }),
}

beforeEach(() => {
  vi.stubEnv('MESHMQ_SECRET', 'the-secret-of-the-members')
  vi.stubEnv('MESHMQ_TOKENS', 'the-token-of-the-node')
})
afterEach(() => vi.unstubAllEnvs())

interface ComposeService {
  readonly build?: object
  readonly pull_policy: string
  readonly command: readonly string[]
  readonly ports: readonly string[]
  readonly volumes: readonly string[]
  readonly environment: Readonly<Record<string, string>>
}

it('the environment gives a second secret, and no secret is split at commas', async () => {
  const args = ['start', '--id=n1', '--listen=0.0.0.0:7101', '--data=data', '--cluster=n1=ws://n1:7101']
  vi.stubEnv('MESHMQ_SECRET', 'a,b')
  vi.stubEnv('MESHMQ_SECOND_SECRET', 'the new secret, with a comma')
  expect((await configOf(args)).secret).toEqual(['a,b', 'the new secret, with a comma'])
  vi.stubEnv('MESHMQ_SECRET', '')
  await expect(configOf(args)).rejects.toThrow('MESHMQ_SECOND_SECRET needs a first secret')
})

describe('the configuration for systemd', () => {
  const [, command, file] = /^ExecStart=\S+ (start --config) \/etc\/meshmq\/(\S+)$/m.exec(read('meshmq.service'))!
  const args = [...command!.split(' '), path.join(root, 'deploy', file!)]

  it('serves every protocol, and keeps its data in the directory of the unit', async () => {
    const config = await configOf(args)
    expectAllAdapters(config, 'mq.example.com')
    expect(read('meshmq.service')).toContain(`RequiresMountsFor=${config.dataDir}\n`)
  })

  it('has a load balancer for every port of every member', async () => {
    const { cluster, listen } = await configOf(args)
    expect(balanced.ports).toEqual([listen.port, ...adapterPorts.map(({ port }) => port), 19092])
    const checked = balanced.servers.map(({ id, host }) => [id, `ws://${host}:${balanced.checkedPort}`])
    expect(Object.fromEntries(checked)).toEqual(cluster)
  })
})

describe('the compose file', () => {
  /** Reads the file as Compose does, which replaces each optional variable by its value in `.env` or by its default. */
  function composeWith(env: Readonly<Record<string, string>>) {
    const text = read('compose.yaml').replace(/\$\{(\w+):-(.*?)\}/g, (_, name, fallback) => env[name] ?? fallback)
    const file = parse(text, { merge: true }) as { services: Record<string, ComposeService>; volumes: object }
    const { balancer, ...services } = file.services
    return { balancer: balancer!, services, volumes: file.volumes }
  }
  const { balancer, services, volumes } = composeWith({})
  const externalAt = (advertise: string) => ({ kafkaExternal: { listen: { host: '0.0.0.0', port: 19092 }, advertise } })

  it('runs three members that find each other by the names of their services', async () => {
    expect(Object.keys(services)).toHaveLength(3)
    for (const [name, service] of Object.entries(services)) {
      const { cluster, dataDir, id, listen, secret, tokens } = await configOf(service.command)
      expect([id, secret, tokens]).toEqual([name, 'the-secret-of-the-members', ['the-token-of-the-node']])
      expect(service.volumes).toEqual([`${name}:${dataDir}`])
      expect(volumes).toHaveProperty(name)
      expect(service.ports[0]!.endsWith(`:${listen.port}`)).toBe(true)
      const urls = Object.keys(services).map((other) => [other, `ws://${other}:${listen.port}`])
      expect(cluster).toEqual(Object.fromEntries(urls))
      expect(Object.keys(service.environment)).toEqual([
        'MESHMQ_SECRET',
        'MESHMQ_SECOND_SECRET',
        'MESHMQ_TOKENS',
        'MESHMQ_ACCESS_KEY_SECRET',
      ])
    }
  })

  it('publishes every protocol on the host through the load balancer', async () => {
    for (const { command } of Object.values(services))
      expectAllAdapters(await configOf(command), 'balancer', externalAt('127.0.0.1:9092'))
    expect(balancer.ports).toEqual(adapterPorts.map(({ port }) => `127.0.0.1:${port}:${port === 9092 ? 19092 : port}`))
    expect(balanced.servers.map(({ variable }) => balancer.environment[variable])).toEqual(Object.keys(services))
    expect(balancer.volumes).toEqual(['./haproxy.cfg:/usr/local/etc/haproxy/haproxy.cfg:ro'])
  })

  it("can advertise another name of the host to Kafka's clients outside", async () => {
    for (const { command } of Object.values(composeWith({ KAFKA_ADVERTISE: 'host:9092' }).services)) {
      expectAllAdapters(await configOf(command), 'balancer', externalAt('host:9092'))
    }
  })

  it('builds the image once, and never pulls it', () => {
    const all = Object.values(services)
    expect(all.filter(({ build }) => build !== undefined)).toHaveLength(1)
    for (const service of all) expect(service.pull_policy).toBe('never')
  })
})

describe('the Kubernetes manifests', () => {
  const documents = ['kubernetes/secret.yaml', 'kubernetes/meshmq.yaml'].flatMap((file) =>
    parseAllDocuments(read(file)).map((document) => document.toJS() as { kind: string }),
  )
  const [secret, budget, list, members, clients, set] = documents as [
    Secret,
    PodDisruptionBudget,
    ConfigMap,
    Service,
    Service,
    StatefulSet,
  ]
  const { template, serviceName, replicas, volumeClaimTemplates } = set.spec!
  const container = template.spec!.containers[0]!

  /** The arguments as Kubernetes passes them to a pod in the namespace `shop`. */
  function argsOf(pod: string): string[] {
    const fields: Record<string, string> = { 'metadata.name': pod, 'metadata.namespace': 'shop' }
    const expand = (reference: string, name: string) => {
      const { fieldRef, configMapKeyRef: from } =
        container.env!.find((variable) => variable.name === name)?.valueFrom ?? {}
      if (from !== undefined && from.name === list.metadata!.name) return list.data![from.key]!
      return fields[fieldRef?.fieldPath ?? ''] ?? reference
    }
    return container.args!.map((arg) => arg.replace(/\$\((\w+)\)/g, expand))
  }

  it('have only fields that Kubernetes knows, with values of their types', async () => {
    const modules: Record<string, string> = {
      Secret: 'core/v1',
      ConfigMap: 'core/v1',
      Service: 'core/v1',
      PodDisruptionBudget: 'policy/v1',
      StatefulSet: 'apps/v1',
    }
    const lines = documents.map((document, i) => {
      const type = `import('kubernetes-types/${modules[document.kind]}.js').${document.kind}`
      return `export const document${i}: ${type} = ${JSON.stringify(document)}`
    })
    expect(await compile(lines.join('\n'))).toBe('')
    const misspelled = lines.map((line) => line.replace('"serviceName"', '"serviceNme"'))
    expect(await compile(misspelled.join('\n'))).toContain('serviceNme')
  }, 60_000)

  it('run members that find each other by the names of their pods', async () => {
    const pods = Array.from({ length: replicas! }, (_, i) => `${set.metadata!.name}-${i}`)
    for (const pod of pods) {
      const { cluster, dataDir, id, listen, voter } = await configOf(argsOf(pod))
      expect([id, voter]).toEqual([pod, true])
      expect(cluster).toEqual(
        Object.fromEntries(pods.map((other) => [other, `ws://${other}.${serviceName}:${listen.port}`])),
      )
      expect(container.ports![0]!.containerPort).toBe(listen.port)
      expect(container.volumeMounts).toEqual([{ name: volumeClaimTemplates![0]!.metadata!.name, mountPath: dataDir }])
    }
  })

  it('serve every protocol through the Service for clients', async () => {
    const config = await configOf(argsOf('meshmq-0'))
    expectAllAdapters(config, `${clients.metadata!.name}.shop.svc`)
    const ports = [
      { name: 'meshmq', port: config.listen.port },
      ...adapterPorts.toSorted((a, b) => a.name.localeCompare(b.name)),
    ]
    expect(clients.spec!.ports).toEqual(ports)
    expect(container.ports!.map(({ name, containerPort }) => ({ name, port: containerPort }))).toEqual(ports)
  })

  it('run without a secret for access keys', async () => {
    vi.stubEnv('MESHMQ_ACCESS_KEY_SECRET', secret.stringData!['access-key-secret'])
    expect((await configOf(argsOf('meshmq-0'))).accessKeySecret).toBeUndefined()
  })

  it('belong together', () => {
    const { labels } = template.metadata!
    expect(set.spec!.selector.matchLabels).toEqual(labels)
    expect(budget.spec!.selector!.matchLabels).toEqual(labels)
    for (const service of [members, clients]) expect(service.spec!.selector).toEqual(labels)
    expect(members.metadata!.name).toBe(serviceName)
    expect(members.spec).toMatchObject({ clusterIP: 'None', publishNotReadyAddresses: true })
    const keys = container.env!.flatMap(({ valueFrom }) => valueFrom?.secretKeyRef ?? [])
    expect(keys.map(({ key }) => key)).toEqual(Object.keys(secret.stringData!))
    for (const { name } of keys) expect(name).toBe(secret.metadata!.name)
  })

  it('have a pod that works on the volume of a member as the same user, and gets no clients', async () => {
    const pod = parse(read('volume-pod.yaml')) as Pod
    const typed = `export const pod: import('kubernetes-types/core/v1.js').Pod = ${JSON.stringify(pod)}`
    expect(await compile(typed)).toBe('')
    expect(pod.metadata!.labels).toBeUndefined()
    expect(pod.spec!.securityContext).toEqual(template.spec!.securityContext)
    expect(pod.spec!.containers[0]!.volumeMounts).toContainEqual(container.volumeMounts![0])
    expect(pod.spec!.volumes![0]!.persistentVolumeClaim!.claimName).toBe(
      `${volumeClaimTemplates![0]!.metadata!.name}-MEMBER`,
    )
  })

  it('refuse to run with the secrets as they are in the repository', async () => {
    vi.stubEnv('MESHMQ_SECRET', secret.stringData!.secret)
    vi.stubEnv('MESHMQ_TOKENS', secret.stringData!.tokens)
    await expect(configOf(argsOf('meshmq-0'))).rejects.toThrow('secret: must be given')
  })

  it('probe paths that a ready node answers', async () => {
    expect(balanced.checkedPath).toBe(container.readinessProbe!.httpGet!.path)
    const mesh = closeAfterTest(await LoopbackMesh.start({}, 1))
    for (const probe of [container.startupProbe, container.livenessProbe, container.readinessProbe]) {
      const response = await fetch(new URL(probe!.httpGet!.path!, mesh.url('n1').replace('ws', 'http')))
      expect(response.status).toBe(200)
    }
  })
})

it('the build of the image gets all files that make the package', () => {
  const passed = [...read('Dockerfile.dockerignore').matchAll(/^!(.*)$/gm)].map(([, file]) => file)
  const inputs = /^const inputs = (\[.*?\])$/ms.exec(readFileSync(path.join(root, 'scripts/build.js'), 'utf8'))![1]!
  const { files } = parse(readFileSync(path.join(root, 'package.json'), 'utf8')) as { files: string[] }
  const needed = [...(parse(inputs) as string[]), ...files.filter((file) => !/^(!|dist)/.test(file))]
  for (const file of needed) expect(passed).toContain(file.split('/')[0])
  // The last line that matches a file decides.
  expect(read('Dockerfile.dockerignore')).toContain('!deploy\ndeploy/.env\n')
})

it('the image gets its packages from the lock file, and has the command of the package', () => {
  const steps = read('Dockerfile').replace(/^#.*$/gm, '')
  expect([...steps.matchAll(/\bnpm (\w+)/g)].map(([, command]) => command)).toEqual(['ci', 'run', 'pack', 'ci'])
  const { bin } = JSON.parse(readFileSync(path.join(root, 'package.json'), 'utf8')) as { bin: { meshmq: string } }
  expect(steps).toContain(`"$PWD/${bin.meshmq}" /opt/meshmq/bin/meshmq`)
})

it('every health check outlasts a Redis script that blocks a node for a minute', () => {
  const set = parseAllDocuments(read('kubernetes/meshmq.yaml')).at(-1)!.toJS() as StatefulSet
  const { livenessProbe, readinessProbe } = set.spec!.template.spec!.containers[0]!
  const numberIn = (text: string, pattern: RegExp) => Number(pattern.exec(text)?.[1])
  const silentSeconds = [
    ...[livenessProbe!, readinessProbe!].map((probe) => probe.timeoutSeconds! * probe.failureThreshold!),
    numberIn(haproxy, /timeout check (\d+)s/) * numberIn(haproxy, / fall (\d+)/),
    numberIn(read('Dockerfile'), /--timeout=(\d+)s/) * numberIn(read('Dockerfile'), /--retries=(\d+)/),
  ]
  expect(silentSeconds).toEqual([90, 90, 90, 90])
})

it('systemd never gives up restarting a node', () => {
  const [unit, service] = read('meshmq.service').split('[Service]')
  expect(unit).toMatch(/^StartLimitIntervalSec=0$/m)
  expect(service).toMatch(/^Restart=always$/m)
})

it('commands in a container connect to the port that the image exposes', () => {
  const [, port] = /^EXPOSE (\d+)$/m.exec(read('Dockerfile'))!
  expect(read('Dockerfile')).toMatch(new RegExp(`^ENV MESHMQ_SERVERS=ws://127\\.0\\.0\\.1:${port}$`, 'm'))
})

it('the image exposes the port of every protocol', () => {
  const exposed = [...read('Dockerfile').matchAll(/^EXPOSE (.*)$/gm)].flatMap(([, ports]) => ports!.split(' '))
  expect(exposed.map(Number)).toEqual(balanced.ports)
})

describe('the health check of the image', () => {
  const line = /^HEALTHCHECK .*? CMD (\[.*\])$/m.exec(read('Dockerfile'))![1]!
  const [program, ...args] = JSON.parse(line) as [string, ...string[]]

  /** Runs the command against another port than that of the image. */
  async function check(url: string): Promise<number | null> {
    const here = args.map((arg) => arg.replace('7101', new URL(url).port))
    const child = spawn(program, here, { stdio: 'inherit' })
    const [code] = (await once(child, 'exit')) as [number | null]
    return code
  }

  it('finds a node with TLS and one without, and notices when it is gone', async () => {
    const tls = await new TestAuthority().sign()
    for (const options of [{}, { tls }]) {
      const mesh = closeAfterTest(await LoopbackMesh.start(options, 1))
      expect(await check(mesh.url('n1'))).toBe(0)
      await mesh.stopNode('n1')
      expect(await check(mesh.url('n1'))).toBe(1)
    }
  })
})
