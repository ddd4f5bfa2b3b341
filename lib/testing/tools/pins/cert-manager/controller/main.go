// Command controller runs cert-manager's unmodified controllers for Certificates, CA issuers and
// self-signed issuers. cert-manager's own main package is a separate Go module, which is not
// published. The command connects to the cluster that KUBECONFIG names.
package main

import (
	"context"
	"log"
	"os"
	"time"

	"github.com/cert-manager/cert-manager/pkg/controller"

	// Each of these packages registers a controller or an issuer type when it is imported.
	_ "github.com/cert-manager/cert-manager/pkg/controller/certificaterequests/approver"
	_ "github.com/cert-manager/cert-manager/pkg/controller/certificaterequests/ca"
	_ "github.com/cert-manager/cert-manager/pkg/controller/certificaterequests/selfsigned"
	_ "github.com/cert-manager/cert-manager/pkg/controller/certificates/issuing"
	_ "github.com/cert-manager/cert-manager/pkg/controller/certificates/keymanager"
	_ "github.com/cert-manager/cert-manager/pkg/controller/certificates/readiness"
	_ "github.com/cert-manager/cert-manager/pkg/controller/certificates/requestmanager"
	_ "github.com/cert-manager/cert-manager/pkg/controller/certificates/revisionmanager"
	_ "github.com/cert-manager/cert-manager/pkg/controller/certificates/trigger"
	_ "github.com/cert-manager/cert-manager/pkg/controller/issuers"
	_ "github.com/cert-manager/cert-manager/pkg/issuer/ca"
	_ "github.com/cert-manager/cert-manager/pkg/issuer/selfsigned"
)

func main() {
	root := context.Background()
	options := controller.ContextOptions{Kubeconfig: os.Getenv("KUBECONFIG")}
	options.CertificateRequestMinimumBackoffDuration = time.Second
	options.CertificateRequestMaximumBackoffDuration = time.Minute
	factory := must(controller.NewContextFactory(root, options))

	stopped := make(chan error)
	for _, construct := range controller.Known() {
		loop := must(construct(factory))
		go func() { stopped <- loop.Run(1, root) }()
	}

	// The informers start last, because each constructor requests the informers that it needs.
	shared := must(factory.Build())
	shared.SharedInformerFactory.Start(root.Done())
	shared.KubeSharedInformerFactory.Start(root.Done())
	log.Fatalf("a controller stopped: %v", <-stopped)
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatalf("failed to start: %v", err)
	}
	return value
}
