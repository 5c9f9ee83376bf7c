/** The settings of the AMQP port. */

/** The node option `amqp`. */
export interface AmqpOptions {
  /** `host:port` to listen on. */
  readonly listen: string
  /**
   * Patterns of queue names that stand for the request topics of the same names, so that RPC programs for RabbitMQ need
   * no change. Such a queue stores nothing. Give all nodes the same list. Default: none. Flag: `--amqp-requests`.
   */
  readonly requests?: readonly string[] | undefined
}
