/** The address at which the protocol adapter of one node accepts clients. */
export interface Endpoint {
  readonly node: string
  /** A number for the node, which is unique in the cluster and never changes. */
  readonly number: number
  /** `host:port`, in the adapter's own notation. Empty if the adapter has withdrawn its address. */
  readonly address: string
  /** True if the process that advertised the address still runs, and has not withdrawn the address. */
  readonly isRunning: boolean
}
