/** Where the protocol adapter of one node takes clients. */
export interface Endpoint {
  readonly node: string
  /** Unique among the nodes, and never changes. */
  readonly number: number
  /** `host:port`, in the adapter's own notation. Empty: the adapter has withdrawn it. */
  readonly address: string
  /** The process that has advertised the address still runs, and has not withdrawn it. */
  readonly isRunning: boolean
}
