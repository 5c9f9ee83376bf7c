/** Runs the queries of the dashboard's panels on a real Prometheus, which scrapes two busy nodes. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import path from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import type { Client } from '../../client/index.ts'
import { monitoringFiles, startMonitoredMesh } from '../monitoring/scrape.ts'
import { eventually } from '../support/eventually.ts'
import { freePorts, realDiskFolder } from '../support/place.ts'

interface Panel {
  readonly title: string
  readonly targets?: readonly { readonly expr: string }[]
}

const variables: Readonly<Record<string, string>> = { $job: 'shop', $queue: '.+', $__rate_interval: '1m' }

/** Starts Prometheus, which scrapes these hosts often. Returns its address. */
async function startPrometheus(hosts: readonly string[]): Promise<string> {
  const folder = realDiskFolder()
  const [port] = await freePorts(1)
  const file = path.join(folder, 'prometheus.yml')
  const scrape = { job_name: variables.$job, scrape_interval: '1s', scrape_timeout: '1s' }
  // YAML includes JSON.
  writeFileSync(file, JSON.stringify({ scrape_configs: [{ ...scrape, static_configs: [{ targets: hosts }] }] }))
  const options = [`--config.file=${file}`, `--storage.tsdb.path=${folder}`, `--web.listen-address=127.0.0.1:${port}`]
  const prometheus = spawn('prometheus', options, { stdio: 'ignore' })
  const ended = once(prometheus, 'exit')
  onTestFinished(async () => {
    prometheus.kill()
    await ended
  })
  return `http://127.0.0.1:${port}`
}

/** Publishes, handles and fails some messages and requests. */
async function work(client: Client): Promise<void> {
  const jobs = client.queue('jobs')
  await Promise.all(['done', 'failed', 'rejected', 'waits'].map((body) => jobs.send(body)))
  await client.stream('recent').append('event', 1)
  await client.publish('nowhere', 1, { requireQueue: true }).catch(() => {})
  await Promise.allSettled([client.request('price', 1), client.request('price', 0), client.request('other.200', 1)])
  for (const message of await jobs.receive({ max: 3 })) {
    if (message.body === 'rejected') await message.reject()
    else if (message.body === 'failed') await message.nack()
    else await message.ack()
  }
}

it('every query of the dashboard has a result while a cluster is busy', async () => {
  const { mesh, client } = await startMonitoredMesh()
  const prometheus = await startPrometheus(mesh.urls.map((url) => new URL(url).host))
  await client.queue('jobs').declare({ maxAttempts: 2 })
  await client.stream('recent').declare({ retention: { count: 10 } })
  await client.respond('price', ({ body }) => body || Promise.reject(new Error('no price')))
  await client.request('price', 1)
  // The last of these patterns gets no label of its own.
  for (let i = 0; i <= 200; i++) await client.respond(`other.${i}`, () => 1).then(() => client.request(`other.${i}`, 1))
  const hasAnswer = async (expr: string) => {
    const query = Object.entries(variables).reduce((text, [name, value]) => text.replaceAll(name, value), expr)
    const response = await fetch(`${prometheus}/api/v1/query?${new URLSearchParams({ query })}`)
    const { data } = (await response.json()) as { data: { result: { value: [number, string] }[] } }
    return data.result.some(({ value }) => value[1] !== 'NaN')
  }
  const { panels } = JSON.parse(monitoringFiles['grafana-dashboard.json']!) as { panels: Panel[] }
  const queries = panels.flatMap(({ title, targets = [] }) => targets.map(({ expr }) => `${title}: ${expr}`))
  expect(queries.length).toBeGreaterThan(30)
  let unanswered = queries
  const check = async () => {
    await work(client)
    const answered = await Promise.all(unanswered.map((each) => hasAnswer(each.slice(each.indexOf(': ') + 2))))
    unanswered = unanswered.filter((_, i) => !answered[i])
    expect(unanswered).toEqual([])
    return true
  }
  await eventually(check, { pollMs: 250, what: 'all queries have results' })
}, 90_000)
