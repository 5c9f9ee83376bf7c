/** The listener for plain HTTP: the dashboard, probes and the admin API (admin/http.ts). */
import { type AdminOptions, type AdminSource, createAdminHandler, Dashboard } from '../admin/index.ts'
import type { HttpPort } from './http-port.ts'
import type { Listener } from './listener.ts'

export class HttpListener implements Listener {
  readonly #source: AdminSource
  readonly #options: AdminOptions

  constructor(source: AdminSource, options: AdminOptions) {
    this.#source = source
    this.#options = options
  }

  start(port: HttpPort): void {
    port.onRequest(createAdminHandler(this.#source, { dashboard: new Dashboard(), ...this.#options }))
  }
}
