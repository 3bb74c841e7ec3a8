<!-- The native compiler leaves these methods out, and with them its private copy of zlib's inflate, which no
     update of the host would mend and lintian refuses. CsiServer takes no compressed message. -->
<linker>
  <assembly fullname="Grpc.Net.Common">
    <type fullname="Grpc.Net.Compression.GzipCompressionProvider">
      <method signature="System.IO.Stream CreateDecompressionStream(System.IO.Stream)" body="remove" />
    </type>
    <type fullname="Grpc.Net.Compression.DeflateCompressionProvider">
      <method signature="System.IO.Stream CreateDecompressionStream(System.IO.Stream)" body="remove" />
    </type>
  </assembly>
</linker>
