# Sidekiq with sentinels. Its job stores its result in a hash.
require 'json'
require 'sidekiq'
Redis.silence_deprecations = true
sentinels = ENV.fetch('SENTINELS').split(',').map { |port| { host: '127.0.0.1', port: port.to_i } }
Sidekiq.redis = { url: 'redis://mymaster/3', sentinels: sentinels, role: :master, reconnect_attempts: 20, reconnect_delay: 0.1 }

class Square
  include Sidekiq::Worker

  def perform(number)
    Sidekiq.redis { |redis| redis.hset('squares', number, number * number) }
  end
end

unless Sidekiq.server?
  pid = spawn('sidekiq', '--require', __FILE__, '--concurrency', '2', '--environment', 'production', in: File::NULL, out: File::NULL)
  begin
    $stdin.each_line do |line|
      numbers = JSON.parse(line).each { |number| Square.perform_async(number) }
      sleep 0.1 until (results = Sidekiq.redis { |redis| redis.hmget('squares', *numbers) }).all?
      puts JSON.generate(results.map(&:to_i))
      $stdout.flush
    end
  ensure
    Process.kill('KILL', pid)
  end
end
