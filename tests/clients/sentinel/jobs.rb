# Sidekiq queues and runs jobs through Sentinel until the process is stopped; see ../sentinel_programs.

class Count
  include Sidekiq::Worker

  def perform
    Sidekiq.redis { |redis| redis.incr("sidekiq") }
  end
end

Sidekiq.configure_server do |config|
  sentinels = ENV.fetch("SENTINEL_PORTS").split.map { |port| { host: "127.0.0.1", port: port.to_i } }
  config.redis = { url: "redis://group", sentinels: sentinels, role: :master }
  config.on(:startup) do
    Thread.new do
      loop do
        sleep 0.05
        Count.perform_async
      rescue StandardError => error
        # Errors during a switch are expected. The library has to recover by itself.
        warn error.message
      end
    end
  end
end
